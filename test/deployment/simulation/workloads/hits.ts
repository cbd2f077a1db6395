// Dense reads of a few keys in the isolates of one data centre, aimed at the moments at which a near cache or a shared
// call could be wrong. hits/rules.ts judges them.
//
//   readers   fill their caches ── have calls in flight ── renew their lists ── read with the largest bound that owes it
//   writer                      └─────── one write ───────┘ reads it back with a long bound

import type { Consistency } from "../../../../client/index.ts";
import { CLOCK_DRIFT_MAX } from "../../../../common/time/replica-timing.ts";
import { REGIONS } from "../../../../routing/regions/region.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { CONFIDENTIAL } from "../cache-api.ts";
import type { CallSpec, Space } from "../call.ts";
import { strainClocks } from "../clocks.ts";
import { boundMsOf, drawConsistency, drawVariant } from "../draw.ts";
import type { Edge, Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { delayReplyToRelay } from "./hits/late-reply.ts";
import { type MovePorts, MoveReads } from "./hits/moves.ts";
import { type Method, readKeys } from "./hits/reads.ts";
import { IN_FLIGHT_MS, judgeKey, type Read, type Write } from "./hits/rules.ts";
import { isQuiet, readSteadily } from "./hits/steady.ts";
import type { Workload } from "./workload.ts";

/** The share of requests that make a write, which brings about ten reads with it. */
const WRITE_SHARE = 0.25;
/** In a run with small crowds, this share makes a write while a relay has a call in flight. */
const RELAYED_WRITE_SHARE = 0.06;
/** A reader keeps its relay busy with at most this many reads. */
const RELAYED_READS_MAX = 6;
/** With a bound below the clock skew that it assumes, Halo could not use the Cache API. */
const SHORT: Consistency = { boundedMs: 300 };
const LONG_LEVELS: readonly Consistency[] = [{ boundedMs: 5_000 }, { boundedMs: 86_400_000 }, "eventual"];

type WriteKind = "set" | "setMany" | "transaction" | "delete" | "purge";

/** The first letter of a key is its prefix for purges, and its tag. */
const groupOf = (key: string) => key.slice(0, 1);
/** An absent key in the same slot. A read of it renews the list of changes, but not the key's entry. */
const siblingOf = (key: string) => `sibling ${key}`;

export const hits = (world: World, random: SeededRandom, isAlone: boolean): Workload =>
  new Hits(world, random, isAlone && random.chance(0.7));

class Hits implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #keys: readonly string[];
  /** They share a data centre. */
  readonly #readers: readonly Edge[];
  readonly #kinds: Readonly<Record<WriteKind, number>>;
  readonly #moves: MoveReads;
  readonly #writes: Write[] = [];
  readonly #reads: Read[] = [];

  constructor(world: World, random: SeededRandom, strainsClocks: boolean) {
    this.#world = world;
    this.#space = world.addSpace("kv.hits");
    this.#keys = [..."aabbcc"].map((group, at) => `${group}/{${at}é${random.below(100)}}`);
    this.#moves = new MoveReads(world, this.#space, this.#keys);
    const region = random.chance(0.4) ? this.#space.home : random.pick(REGIONS);
    this.#readers = world.isolatesIn(region, 2);
    const machines = this.#readers.map(({ machine }) => machine);
    if (strainsClocks) strainClocks(world, machines);
    this.#kinds = { set: 6, setMany: 1, transaction: random.pick([1, 6]), delete: 1, purge: random.pick([1, 2]) };
  }

  setUp(visit: Visit): Promise<unknown> {
    return this.#write(visit, "transaction", this.#keys);
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const acrossMove = this.#moves.maybeStep(this.#movePorts(visit.edge));
    if (acrossMove !== undefined) return acrossMove;
    const keys = random.shuffled(this.#keys).slice(0, 3);
    if (this.#world.hasSmallCrowds && random.chance(RELAYED_WRITE_SHARE))
      return this.#writeAmongRelayedReads(random, keys[0] as string);
    if (random.chance(WRITE_SHARE)) return this.#writeAmongReads(visit.edge, random, keys);
    const key = keys[0] as string;
    if (random.chance(0.3)) return this.#read(visit, key, drawConsistency(random));
    const level = random.pick([{ boundedMs: 1_000 }, random.pick(LONG_LEVELS), this.#owingLevel(key)]);
    return this.#request(random.pick(this.#readers), (other) => this.#read(other, key, level));
  }

  /** The readers' entries have lasted through an interlude, and another isolate now replaces their values. */
  async audit(visit: Visit): Promise<void> {
    const [world, { random }] = [this.#world, visit];
    await this.#write(visit, "transaction", random.shuffled(this.#keys).slice(0, 3));
    const reader = random.pick(this.#readers);
    await visit.sleep(1_000);
    for (const key of this.#keys) await world.visit((one) => this.#read(one, key, this.#owingLevel(key)), reader);
    if (isQuiet(world, this.#space, world.nowMs) && world.counts["steady reader"] === undefined)
      await world.visit((one) => readSteadily(world, one, this.#space), reader);
  }

  judge(): void {
    for (const [key, reads] of Map.groupBy(this.#reads, (read) => read.key)) {
      const writes = this.#writes.filter(({ keys }) => keys.includes(key));
      judgeKey(this.#world, writes, reads);
    }
    this.#moves.count(this.#reads);
  }

  #movePorts(writer: Edge): MovePorts {
    return {
      read: (edge, key, bound) =>
        this.#request(edge, (visit) => this.#read(visit, key, bound === "short" ? SHORT : this.#owingLevel(key))),
      write: (key) => this.#request(writer, (visit) => this.#write(visit, visit.random.pick(["set", "purge"]), [key])),
    };
  }

  async #writeAmongReads(writer: Edge, random: SeededRandom, keys: readonly string[]): Promise<void> {
    const [world, key] = [this.#world, keys[0] as string];
    const [reader, neighbour] = random.shuffled(this.#readers) as [Edge, Edge];
    const read = (edge: Edge, level: Consistency, name = key) =>
      this.#request(edge, (visit) => this.#read(visit, name, level));
    const isStrong = random.chance(0.3);
    const overlap = async () => {
      if (!isStrong) await world.sleep(random.logarithmic(1, 30));
      await this.#request(isStrong || random.chance(0.3) ? reader : writer, (visit) => {
        // Race: the reply has the old value, and arrives after the write's acknowledgement.
        visit.invocation.replyDelayMs = random.pick([0, 100, 200]);
        return this.#read(visit, key, isStrong ? "strong" : { boundedMs: 10 });
      });
    };
    // The less time lies between this call and the write, the smaller is the error that shows.
    await Promise.race([read(reader, SHORT), world.sleep(random.pick([20, 1_000]))]);
    const overlapping = Array.from({ length: isStrong ? 6 : random.below(3) }, overlap);
    // The later readers of a crowd share a call, which leaves when the first ones have ended.
    if (isStrong && random.chance(0.7)) await Promise.race(overlapping);
    await this.#request(writer, (visit) => this.#writeAndReadBack(visit, keys));
    const readOwn = async () => {
      await world.sleep(random.between(0, 500));
      // This shows whether a write with an unknown outcome has taken effect.
      const last = this.#writes.findLast((write) => write.keys.includes(key));
      if (last?.call.outcome === "unknown") await world.sleep(IN_FLIGHT_MS).then(() => read(world.edges[0], "strong"));
      await read(writer, random.pick(LONG_LEVELS));
    };
    const readOthers = async () => {
      if (isStrong) return read(reader, "strong");
      await world.sleep(random.pick([random.between(0, 25), random.logarithmic(1, 2_000), random.between(290, 600)]));
      if (random.chance(0.6)) await read(reader, random.pick([{ boundedMs: 0 }, SHORT]), siblingOf(key));
      await Promise.all([reader, neighbour].map((edge) => read(edge, this.#owingLevel(key))));
    };
    await Promise.all([...overlapping, readOwn(), readOthers()]);
  }

  /** Race: a write in the home ends while an older reply is on its way to the relay, where a new read then arrives. */
  async #writeAmongRelayedReads(random: SeededRandom, key: string): Promise<void> {
    const world = this.#world;
    const [reader, neighbour] = random.shuffled(this.#readers) as [Edge, Edge];
    const writer = world.edges.find(({ region }) => region === this.#space.home) ?? world.edges[0];
    const method = random.chance(0.3) ? "getMany" : undefined;
    const read = (edge: Edge) => this.#request(edge, (visit) => this.#read(visit, key, "strong", method));
    // Both isolates learn that the shard is crowded.
    for (const edge of [reader, neighbour, reader]) await read(edge);
    let isWritten = false;
    const keepReading = async () => {
      for (let count = 0; count < RELAYED_READS_MAX && !isWritten; count++) await read(reader);
    };
    const writeAndRead = async () => {
      await delayReplyToRelay(world, reader.region, key);
      // A leader without a lease reads only after a round, and might then see the write.
      await world.sleep(random.between(0, 80));
      await this.#request(writer, (visit) => this.#write(visit, "set", [key]));
      isWritten = true;
      // The neighbour may have left the reader's relay. A batch does not wait for the call that its isolate has in flight.
      await Promise.all([
        read(neighbour),
        this.#request(reader, (visit) => this.#read(visit, key, "strong", "getMany")),
      ]);
    };
    await Promise.all([keepReading(), writeAndRead()]);
  }

  /** Runs a request of the traffic. Unlike `World.visit`, this does not wait for its work in the background. */
  #request(edge: Edge, handler: (visit: Visit) => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve) => {
      const handle = (visit: Visit) => {
        for (const observer of this.#world.onVisit) observer(visit);
        return handler(visit).then(resolve);
      };
      void this.#world.visit(handle, edge).then(resolve);
    });
  }

  /** The largest bound with which a read that starts now must include the key's last acknowledged write. */
  #owingLevel(key: string): Consistency {
    const { nowMs } = this.#world;
    const last = this.#writes.findLast(({ keys, call }) => keys.includes(key) && call.outcome === "ok");
    const ms = (nowMs - (last?.call.endMs ?? nowMs) - 3) / (1 + CLOCK_DRIFT_MAX);
    return { boundedMs: Math.min(Math.max(0, Math.floor(ms)), 86_400_000) };
  }

  async #read(visit: Visit, key: string, level: Consistency, given?: Method): Promise<void> {
    const { random, invocation, edge } = visit;
    const [boundMs, isStrong, callsLeft] = [boundMsOf(level), level === "strong", invocation.left.objectCalls];
    const weights = { get: 5, getMany: 1, getOrSet: Number(this.#keys.includes(key)) };
    const method = given ?? drawVariant<Method>(random, { ...weights, kv: isStrong || boundMs >= 30_000 ? 2 : 0 });
    const keys = [key, ...this.#keys.filter((other) => other !== key && groupOf(other) === groupOf(key))];
    const call = await readKeys(visit, this.#space, method, keys, level);
    for (const seen of call.value ?? []) this.#reads.push({ ...seen, isStrong, boundMs, visit, call });
    if (
      isStrong &&
      call.outcome === "ok" &&
      edge.connection === "embedded" &&
      invocation.left.objectCalls === callsLeft
    )
      this.#world.count("hit by a shared strong call");
  }

  async #writeAndReadBack(visit: Visit, keys: readonly string[]): Promise<void> {
    const [world, { random, invocation }] = [this.#world, visit];
    const kind = drawVariant(random, this.#kinds);
    // A removal with an unknown outcome would excuse every later miss, so only a `set` is abandoned on purpose.
    if (kind === "set" && random.chance(0.25)) {
      world.time.after(random.logarithmic(5, 100), () => {
        visit.leftMs = world.nowMs;
        invocation.end();
      });
    }
    await this.#write(visit, kind, keys);
    if (random.chance(0.3)) invocation.waitUntil(this.#read(visit, keys[0] as string, random.pick(LONG_LEVELS)));
  }

  /** Each kind changes the first key. */
  #write(visit: Visit, kind: WriteKind, all: readonly string[]): Promise<unknown> {
    const [{ random, app }, space, key] = [visit, this.#space, all[0] as string];
    const halo = visit.rootClient({ namespace: space.namespace }).at(space.home);
    const [value, isPurge] = [`${CONFIDENTIAL}${this.#writes.length}`, kind === "purge"];
    const ttlMs = random.chance(0.15) ? random.pick([700, 2_000]) : undefined;
    const optionsOf = (name: string) => ({ ttlMs, tags: [groupOf(name)] });
    const group = this.#keys.filter((other) => groupOf(other) === groupOf(key));
    const { purged, ...scope } = random.pick([
      { purged: [key], keys: [key] },
      { purged: group, tags: [groupOf(key)] },
      { purged: group, prefixes: [groupOf(key)] },
      { purged: this.#keys, all: true as const },
    ]);
    const entries = group.map((name) => [name, value] as const);
    const onSuccess = random.shuffled(all).map((name) => app.op.set(name, value, app.text, optionsOf(name)));
    const kinds: Record<WriteKind, readonly [readonly string[], () => Promise<unknown>]> = {
      set: [[key], () => halo.set(key, value, app.text, optionsOf(key))],
      setMany: [group, () => halo.setMany(entries, app.text, optionsOf(key))],
      transaction: [all, () => halo.transaction({ onSuccess })],
      delete: [[key], () => halo.delete(key)],
      purge: [purged, () => halo.purge(scope)],
    };
    const [[keys, send], text] = [kinds[kind], isPurge || kind === "delete" ? null : value];
    const label = isPurge ? `purge ${JSON.stringify(scope)}` : `${kind} ${keys} = ${text} (ttl ${ttlMs})`;
    const spec: CallSpec = { label, space, needs: "home", kind: "write", expects: ["HaloConflictError"] };
    return visit.call(spec, send, (call) => this.#writes.push({ keys, text, ttlMs, isPurge, visit, call }));
  }
}
