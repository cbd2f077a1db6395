// Every operation on values and counters, with drawn options, through every method that offers it. The same keys exist
// in a sibling namespace and in each other home, where a purge must leave them alone. values/model.ts judges each result.

import type { Lifetime } from "../../../../client/index.ts";
import { IDEMPOTENCY_RETENTION_MS, VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { CallSpec } from "../call.ts";
import { drawOptions, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { History, resultOf, type WriteRecord } from "./values/history.ts";
import type { Write } from "./values/model.ts";
import {
  DURATIONS_MS,
  drawConditions,
  drawLifetime,
  drawOwnOptions,
  drawScope,
  KEYS,
  PREFIXES,
  WINDOWS,
} from "./values/options.ts";
import { list, type ReadMethod, read } from "./values/reads.ts";
import { sendWrites, type WriteMethod } from "./values/writes.ts";
import type { Workload } from "./workload.ts";

/** The weights of a workload. `repeat` sends an earlier write again, with the caller's own idempotency key. */
interface Mix {
  readonly namespace: string;
  readonly steps: Readonly<Record<"write" | "repeat" | "read" | "scan" | "count" | "purge" | "large", number>>;
  readonly ops: Readonly<Record<Write["op"], number>>;
}

export const values = (world: World, random: SeededRandom, isAlone: boolean): Workload =>
  new Values(world, random, {
    namespace: "values",
    steps: {
      write: random.pick([3, 8]),
      repeat: 0.4,
      read: 8,
      scan: 1,
      count: 0.5,
      purge: random.pick([0.3, 1, 2]),
      // With a large value, a full database evicts, which the models of other workloads do not allow.
      large: random.chance(isAlone ? 0.6 : 0) ? 1 : 0,
    },
    ops: { set: 7, delete: 1, touch: 2, append: 1.5, increment: 0, incrementFloat: 0 },
  });

export const counters = (world: World, random: SeededRandom): Workload =>
  new Values(world, random, {
    namespace: "counters",
    steps: { write: 8, repeat: 2, read: 3, scan: 0.2, count: 0, purge: random.pick([0, 0.3]), large: 0 },
    ops: { set: 0.2, delete: 1, touch: 0.5, append: 0, increment: 10, incrementFloat: random.pick([0, 1, 10]) },
  });

/** Each write with an open outcome multiplies the states of its key. After so many, a new key takes its place. */
const OPEN_WRITES_MAX = 4;
/** A purge with an open outcome excuses every later miss in its scope. */
const OPEN_PURGES_MAX = 2;
const LARGE_KEY = "a/large";
const LARGE_WRITES_MAX = 2;

class Values implements Workload {
  readonly #world: World;
  readonly #mix: Mix;
  /** The first one gets most of the requests. */
  readonly #histories: readonly [History, ...History[]];
  readonly #keys: readonly string[];
  readonly #defaults: Lifetime;
  readonly #lifetimeShare: number;
  readonly #repeatable: { readonly atMs: number; readonly send: (visit: Visit) => Promise<void> }[] = [];
  #serial = 0;

  constructor(world: World, random: SeededRandom, mix: Mix) {
    const settings = drawOptions<{ ttlMs: number; evict: boolean }>(random, {
      ttlMs: DURATIONS_MS.slice(3),
      evict: [false, true],
    });
    const space = world.addSpace(mix.namespace, settings);
    const otherHomes = world.homes.filter((home) => home !== space.home);
    this.#world = world;
    this.#mix = mix;
    this.#histories = [
      new History(world, space, settings),
      new History(world, { ...space, namespace: mix.namespace + random.pick(["a", ".a"]) }, {}),
      ...otherHomes.map((home) => new History(world, { ...space, home }, settings)),
    ];
    this.#keys = random.shuffled(KEYS).slice(0, 3 + random.below(6));
    this.#defaults = drawOptions(random, { ttlMs: DURATIONS_MS, ...WINDOWS }, 0.25);
    this.#lifetimeShare = random.pick([0.1, 0.5, 0.9]);
  }

  async setUp(visit: Visit): Promise<void> {
    if (this.#mix.ops.increment > 0) return;
    for (const history of this.#histories) {
      await sendWrites(
        visit,
        history,
        "batch",
        this.#keys.map((key) => this.#draw(visit, history, "set", key, {})),
      );
    }
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const history = random.chance(0.7) ? this.#histories[0] : random.pick(this.#histories);
    const keys = random.shuffled(this.#keys).map((key) => successorOf(history, key));
    const reads: Record<ReadMethod, number> = { getEntry: 4, head: 1, getStreamEntry: 1, getEntries: 3, getMany: 1 };
    const steps: Record<keyof Mix["steps"], () => Promise<unknown>> = {
      write: () => this.#write(visit, history, keys).then(() => random.chance(0.3) && steps.read()),
      repeat: () => this.#repeat(visit),
      read: () => read(this.#world, visit, history, drawVariant(random, reads), keys),
      scan: () => list(this.#world, visit, history, "scan", [...PREFIXES, ...keys]),
      count: () => list(this.#world, visit, history, "count", [...PREFIXES, ...keys]),
      purge: () => this.#purge(visit, history, keys),
      large: () => this.#useLargeValue(visit),
    };
    return steps[drawVariant(random, this.#mix.steps)]();
  }

  async audit(visit: Visit): Promise<void> {
    await Promise.all([1, 2, 3].map(() => this.#repeat(visit)));
    for (const history of this.#histories)
      await read(this.#world, visit, history, "getEntries", history.keys, "strong");
    await list(this.#world, visit, this.#histories[0], "scan", []);
  }

  judge(): void {
    const hasLargeValue = this.#histories[0].keys.includes(LARGE_KEY);
    for (const history of this.#histories) history.judge(hasLargeValue);
  }

  #write(visit: Visit, history: History, keys: readonly string[]): Promise<void> {
    const { random } = visit;
    const op = drawVariant(random, this.#mix.ops);
    const [ifSet, ifOperation] = [Number(op === "set"), Number(op !== "incrementFloat")];
    const previous = Number(op === "set" || op === "delete");
    const weights = {
      plain: 4,
      previous,
      setStream: ifSet / 2,
      setMany: ifSet / 2,
      batch: ifOperation,
      onSuccess: ifOperation,
      onFailure: ifOperation,
    };
    const method = drawVariant<WriteMethod>(random, weights);
    const isMixed = method === "batch" || method === "onSuccess" || method === "onFailure";
    const isRepeatable = method !== "batch" && method !== "setMany" && random.chance(0.4);
    const own = isRepeatable ? { idempotencyKey: `own-${this.#serial}` } : {};
    const first = this.#draw(visit, history, op, keys[0] as string, this.#defaults, (drawn) => {
      const { ifVersion, ifNotVersion, ifExists, ifAbsent, ifValue, sourceVersion, ...shared } = drawn;
      return method === "setMany" ? shared : { ...drawn, ...own };
    });
    const others = keys
      .slice(1, isMixed || method === "setMany" ? 1 + random.below(3) : 1)
      .map((key) =>
        isMixed
          ? this.#draw(
              visit,
              history,
              drawVariant(random, { ...this.#mix.ops, incrementFloat: 0 }),
              key,
              first.defaults,
            )
          : this.#draw(visit, history, op, key, first.defaults, () => first.options),
      );
    const send = (from: Visit) => sendWrites(from, history, method, [first, ...others]);
    if (isRepeatable) this.#repeatable.push({ atMs: this.#world.nowMs, send });
    return send(visit);
  }

  async #repeat(visit: Visit): Promise<void> {
    const recent = this.#repeatable.filter(({ atMs }) => this.#world.nowMs - atMs < 0.99 * IDEMPOTENCY_RETENTION_MS);
    if (recent.length > 0) await visit.random.pick(recent).send(visit);
  }

  /** Draws a write, and adds it to the history. */
  #draw(
    { random }: Visit,
    history: History,
    op: Write["op"],
    key: string,
    defaults: Lifetime,
    edit = (options: Write["options"]) => options,
  ): WriteRecord {
    const last = history.writes.findLast((write) => write.key === key && Object(write.attempts[0]?.result).version);
    const { version = 1, value: lastValue = last?.value ?? "none" } = Object(last?.attempts[0]?.result);
    const options = edit({
      ...(op !== "delete" && random.chance(this.#lifetimeShare) && drawLifetime(random, this.#world.nowMs)),
      ...drawConditions(random, version, lastValue),
      ...drawOwnOptions(random, op),
    });
    const text = `v${this.#serial++};`;
    const by = random.pick(op === "increment" ? [1, 1, 2, 7, 0, -1, -4] : [0.5, -0.5, 0.1, 2]);
    const write = { op, key, value: op.startsWith("increment") ? `${by}` : text, options, defaults, attempts: [] };
    history.writes.push(write);
    return write;
  }

  /** Writes or reads a value that is stored in two parts. */
  #useLargeValue(visit: Visit): Promise<unknown> {
    const [{ random }, [history]] = [visit, this.#histories];
    if (random.chance(history.writes.filter(({ key }) => key === LARGE_KEY).length / LARGE_WRITES_MAX))
      return read(this.#world, visit, history, random.pick(["getStreamEntry", "getStreamEntry", "head"]), [LARGE_KEY]);
    const value = "".padEnd(VALUE_BYTES_MAX + 50, `large ${this.#serial++};`.padEnd(13));
    const options = drawOwnOptions(random, "set");
    const write: WriteRecord = { op: "set", key: LARGE_KEY, value, options, defaults: {}, attempts: [] };
    history.writes.push(write);
    this.#world.count("value in parts");
    return sendWrites(visit, history, random.pick(["plain", "setStream"]), [write]);
  }

  /** Only `at` narrows a purge to one home. A read in any namespace and home follows it. */
  async #purge(visit: Visit, history: History, keys: readonly string[]): Promise<unknown> {
    if (history.purges.filter(({ call }) => call.outcome === "unknown").length >= OPEN_PURGES_MAX) return undefined;
    const [{ random }, { space }, world] = [visit, history, this.#world];
    const [scope, client] = [drawScope(random, keys), drawVariant(random, { root: 4, at: 3, near: 1 })];
    const root = visit.rootClient({ namespace: space.namespace });
    const request = Object.assign(new Request("https://app.test"), { cf: { latitude: "52", longitude: "5" } });
    const halo = { root, at: root.at(space.home), near: root.near(request) }[client];
    const covered =
      client === "at" ? [history] : this.#histories.filter((one) => one.space.namespace === space.namespace);
    const label = `purge ${JSON.stringify(scope)} (${client})`;
    const spec: CallSpec = { label, space, needs: client === "at" ? "home" : "homes", kind: "write" };
    const send = async () => {
      const { shards } = await halo.purge(scope);
      return client === "at" || new Set(shards.map(({ home }) => home)).size === world.homes.length;
    };
    const call = await visit.call(spec, send, (call) => {
      for (const { purges } of covered) purges.push({ call, scope });
    });
    if (call.value === false) world.violation("safety", "purge skips a home", label, { call });
    return read(world, visit, random.pick([history, ...this.#histories]), "getEntries", keys);
  }
}

function successorOf(history: History, key: string): string {
  const isOpen = ({ attempts: [first] }: WriteRecord) => first !== undefined && resultOf(first) === "unknown";
  const open = history.writes.filter((write) => write.key === key && isOpen(write));
  return open.length < OPEN_WRITES_MAX ? key : successorOf(history, `${key}+`);
}
