// Reads at every level, writes, deletes and compare-and-set on a few keys. The history checkers judge them. A write whose
// error says that nothing has changed counts as failed there, so they also prove that statement.

import type { Consistency } from "../../../../client/index.ts";
import { BALANCE_POLICIES } from "../../../../routing/balancing/balance-policy.ts";
import { type ClientOperation, describeOperation } from "../../../../verification/checkers/client-operation.ts";
import { judge } from "../../../../verification/checkers/judge.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawConsistency, drawOptions, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import type { Workload } from "./workload.ts";

type Intent = Pick<ClientOperation, "op" | "key" | "value" | "expected" | "level" | "bound_ms">;

/** Each write without an outcome doubles the search for a linearization. A key with this many gives way to a new one. */
const OPEN_WRITES_MAX = 6;

export const registers = (world: World, random: SeededRandom): Workload => new Registers(world, random);

class Registers implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #keys: string[];
  readonly #weights: Readonly<Record<ClientOperation["op"], number>>;
  readonly #history: { readonly intent: Intent; readonly call: Call<string | null> }[] = [];
  readonly #startMs: number;

  constructor(world: World, random: SeededRandom) {
    const settings = { balance: BALANCE_POLICIES, evict: [true, false], quotaBytesPerShard: [50_000_000] };
    this.#world = world;
    this.#space = random.chance(0.3) ? world.addSpace("") : world.addSpace("registers", drawOptions(random, settings));
    this.#keys = random.shuffled(["a", "b/é", "{tag}:c", "{tag}:d", "e f?", "%2F"]).slice(0, 2 + random.below(5));
    this.#weights = { read: random.pick([4, 16]), write: 3, cas: 1, delete: 0.5 };
    this.#startMs = world.nowMs;
  }

  async step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const [op, key] = [drawVariant(random, this.#weights), this.#drawKey(random)];
    if (op === "read") return this.#read(visit, key, drawConsistency(random));
    const read = op === "cas" ? await this.#read(visit, key, "strong") : undefined;
    if (read !== undefined && read.value === undefined) return undefined;
    const impatience = { deadlineMs: [30, 500], attemptMs: [100], idempotency: [false], retry: [{ attemptsMax: 1 }] };
    const options = drawOptions(random, impatience, 0.04);
    const halo = visit.client(this.#space, options as object);
    const value = op === "delete" ? undefined : `v${this.#history.length}`;
    const send = async () => {
      if (value === undefined) return (await halo.delete(key)) ? "deleted" : "absent";
      if (read === undefined) return (await halo.set(key, value)).created ? "created" : "replaced";
      const { stored, version } = await halo.compareAndSet(key, read.version, value);
      return stored ? "swapped" : version === undefined ? "absent" : "mismatch";
    };
    const role = Object.keys(options).length > 0 ? "impatient" : "client";
    return this.#call(visit, { op, key, value, expected: read?.value, level: "strong" }, send, role);
  }

  async audit(visit: Visit): Promise<void> {
    const keys = new Set(this.#history.map(({ intent }) => intent.key));
    await Promise.all([...keys].map((key) => this.#read(visit, key, "strong")));
  }

  judge(): void {
    const { log, topologies } = this.#world;
    const { home, namespace } = this.#space;
    const eviction = log.find((entry) => entry.event === "eviction_started" && entry.namespace === namespace);
    // The registers use a tiny part of their quota, but a shard without slots has no share of it.
    if (eviction && topologies.during(home, eviction.atMs, eviction.atMs).some(({ moves }) => moves !== undefined))
      this.#world.violation("a cache caches", "quota depends on the shards", JSON.stringify(eviction));
    else this.#judgeHistory();
  }

  #judgeHistory(): void {
    const calls = new Map(this.#history.map(({ intent, call }, at) => [this.#operationOf(intent, call, at), call]));
    const { violations, undecided } = judge([...calls.keys()]);
    for (const key of undecided) this.#world.violation("simulation", "undecided history", key);
    for (const { checker, message, evidence } of violations) {
      const call = [...calls].findLast(([operation]) => evidence.includes(describeOperation(operation)))?.[1];
      const lines = [message, ...evidence.slice(-4)];
      this.#world.violation("safety", checker, lines.join("\n"), { call });
    }
  }

  #drawKey(random: SeededRandom): string {
    const at = random.below(this.#keys.length);
    const writes = this.#history.filter(({ intent }) => intent.key === this.#keys[at] && intent.op !== "read");
    if (writes.filter(({ call }) => call.outcome === "unknown").length >= OPEN_WRITES_MAX) this.#keys[at] += "'";
    return this.#keys[at] as string;
  }

  /** The value is undefined if the read has failed. */
  async #read(visit: Visit, key: string, consistency: Consistency) {
    const halo = visit.client(this.#space);
    const level: Pick<Intent, "level" | "bound_ms"> =
      typeof consistency === "string" ? { level: consistency } : { level: "bounded", bound_ms: consistency.boundedMs };
    let version: number | undefined;
    const { value } = await this.#call(visit, { op: "read", key, ...level }, async () => {
      const [entry] = visit.random.chance(0.8)
        ? [await halo.getEntry(key, { consistency })]
        : await halo.getEntries([key], { consistency });
      version = entry?.version;
      return (entry?.value ?? null) as string | null;
    });
    return { value, version };
  }

  #call(visit: Visit, intent: Intent, send: () => Promise<string | null>, role?: CallSpec["role"]) {
    const { op, key, value, level, bound_ms } = intent;
    const label = op === "read" ? `read ${key} (${bound_ms ?? level})` : `${op} ${key} ${value ?? ""}`;
    const spec: CallSpec = { label, space: this.#space, needs: [key], kind: op === "read" ? "read" : "write", role };
    return visit.call(spec, send, (call) => this.#history.push({ intent, call }));
  }

  #operationOf(intent: Intent, { outcome, value, startMs, endMs }: Call<string | null>, client: number) {
    const ns = (atMs: number) => Math.round((atMs - this.#startMs) * 1e6);
    const begun = { ...intent, client, call_ns: ns(startMs) };
    if (outcome === "unknown") return { ...begun, outcome } as ClientOperation;
    const ended = { ...begun, return_ns: ns(endMs) };
    const isApplied = outcome === "ok" && (intent.op !== "cas" || value === "swapped");
    return { ...ended, outcome: isApplied ? "ok" : "fail", result: value } as ClientOperation;
  }
}
