// Batches with many writes of one key. Each write leaves its position in the value, so a read shows the order in which
// they took effect. No other call changes the key meanwhile. Some appends are too large for the namespace, and some batches
// read so many bytes that they need several log entries.
//
// Other batches change a counter, in which each write has one bit. They go over HTTP, after some of their writes were
// delivered on their own.

import { itemResultsOf } from "../../../../client/adapters/conditions.ts";
import type { ItemResult } from "../../../../client/index.ts";
import type { ApiResult } from "../../../../worker/v1/schemas/schemas.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawConsistency, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { httpCall } from "./http-call.ts";
import type { Workload } from "./workload.ts";

const VALUE_BYTES_MAX = 250_000;
/** Appends to a value of this size read more than one log entry may. */
const LONG_LOG = { bytes: 100_000, appends: 64, appendBytes: 2_000 };
/** How many long logs a run has at most. Each takes a few tenths of a second. */
const LONG_LOGS_MAX = 4;
/** The share of the other batches that change a counter. */
const COUNTER_SHARE = 0.4;

export interface Write {
  readonly op: "append" | "increment" | "set" | "delete";
  /** `unknown`: it may have taken effect, or may still. */
  readonly outcome: Call["outcome"];
}

type Drawn = { readonly op: Exclude<Write["op"], "increment">; readonly bytes: number };

/** A write of a counter, as the HTTP API takes it. */
type CounterWrite = { readonly op: Write["op"]; readonly max?: string; readonly [field: string]: unknown };

/** Returns what is wrong with a value that has the marks of the writes at these positions, or undefined if nothing is. */
export function orderProblem(writes: readonly Write[], marks: readonly number[]): string | undefined {
  if (marks.some((mark, at) => mark <= (marks[at - 1] ?? -1))) return "writes took effect out of order";
  if (marks.some((mark) => writes[mark]?.outcome === "refused")) return "a refused write took effect";
  const replaced = writes.findLastIndex(({ op, outcome }) => replaces(op) && outcome === "ok");
  if (marks.some((mark) => mark < replaced)) return "a write outlasts a later set or delete";
  const mayBeReplaced = writes.findLastIndex(({ op, outcome }) => replaces(op) && outcome !== "refused");
  const isLost = ({ op, outcome }: Write, at: number) =>
    op !== "delete" && outcome === "ok" && at >= mayBeReplaced && !marks.includes(at);
  return writes.some(isLost) ? "a write is missing" : undefined;
}

function replaces(op: Write["op"]): boolean {
  return op === "set" || op === "delete";
}

export const batches = (world: World): Workload => new Batches(world);

class Batches implements Workload {
  readonly #world: World;
  readonly #space: Space;
  #keys = 0;
  #logs = 0;

  constructor(world: World) {
    this.#world = world;
    this.#space = world.addSpace("batches", { maxValueBytes: VALUE_BYTES_MAX });
  }

  step(visit: Visit): Promise<void> {
    const { random } = visit;
    if (this.#logs < LONG_LOGS_MAX && random.chance(0.05)) return this.#appendAtNewLeader(visit, `log${this.#logs++}`);
    const key = `key${this.#keys++}`;
    return random.chance(COUNTER_SHARE) ? this.#redeliver(visit, key) : this.#run(visit, key, drawWrites(random));
  }

  /** Each batch is judged when it ends. */
  async audit(): Promise<void> {}

  judge(): void {}

  /**
   * Stores a long log, crashes its leader, and appends to the log at once. The next leader may not have applied the log's
   * write yet, and could misjudge what the appends read. The drawn faults almost never hit that moment.
   */
  async #appendAtNewLeader(visit: Visit, key: string): Promise<void> {
    const world = this.#world;
    const asked: string[] = [];
    const note = ({ to, args }: ObjectCall) => void (args[0] === "write" && asked.push(to));
    world.onCall.add(note);
    const store = () => visit.client(this.#space).set(key, ".".repeat(LONG_LOG.bytes), visit.app.text);
    const { outcome } = await visit.call(this.#spec("set", key), store);
    world.onCall.delete(note);
    // The last write that has arrived is almost always this one.
    const leader = world.objects.find(({ name }) => name === asked.at(-1));
    if (outcome !== "ok" || leader === undefined) return;
    world.note("fault", `crash ${leader.name}`);
    world.disturb({ kind: "crash", machines: [leader.name], effect: "outage" }, 0);
    world.count("batch at a new leader");
    leader.crash();
    await this.#run(visit, key, Array<Drawn>(LONG_LOG.appends).fill({ op: "append", bytes: LONG_LOG.appendBytes }));
  }

  async #run(visit: Visit, key: string, drawn: readonly Drawn[]): Promise<void> {
    const { op, text } = visit.app;
    const halo = visit.client(this.#space);
    const operations = drawn.map((write, at) => {
      const value = `<${at}>`.padEnd(write.bytes, ".");
      if (write.op === "delete") return op.delete(key);
      return write.op === "set" ? op.set(key, value, text) : op.append(key, value);
    });
    const options = { consistency: drawConsistency(visit.random) };
    let results: readonly ItemResult<unknown>[] = [];
    const batch = await visit.call(this.#spec(`batch of ${drawn.length} on`, key), async () => {
      results = await itemResultsOf(halo.batch([...operations, op.get(key, text)], options));
    });
    const writes = drawn.map(({ op }, at) => ({ op, outcome: outcomeOf(results[at]) ?? batch.outcome }));
    const own = results[drawn.length];
    if (own?.ok) this.#check(batch, writes, marksOf(own.value as string | undefined));
    await this.#read(visit, key, (value) => this.#check(batch, writes, marksOf(value)));
    await visit.call(this.#spec("delete", key), () => halo.delete(key));
  }

  /** Delivers some writes of a counter, and then all of them. Each has its own idempotency key. */
  async #redeliver(visit: Visit, key: string): Promise<void> {
    const drawn = drawCounterWrites(visit.random).map((write, at) => ({
      ...write,
      key,
      idempotencyKey: `${key}.${at}`,
    }));
    const early = drawn.filter(() => visit.random.chance(0.3));
    // The order is not promised while a write of another request may still be applied.
    if (early.length > 0 && !(await this.#post(visit, early)).results?.every(({ status }) => status < 300)) return;
    const { call, results = [] } = await this.#post(visit, drawn);
    const writes = drawn.map((write, at) => ({
      op: write.op,
      outcome: early.includes(write) ? "ok" : outcomeOfResult(results[at]),
    }));
    const report = (problem: string) =>
      this.#world.violation("safety", `batch: ${problem}`, JSON.stringify({ drawn, early, results }), { call });
    if (results.some(({ problem }) => problem === "out-of-range")) report("a bounded increment follows a later write");
    const onlyAdds = drawn.every(({ op, max }) => op === "increment" && max === undefined);
    if (onlyAdds && results.some(({ detail }) => detail?.includes("do not repeat"))) report("an increment is given up");
    await this.#read(visit, key, (value) => this.#check(call, writes, bitsOf(value)));
  }

  async #post(
    visit: Visit,
    operations: readonly CounterWrite[],
  ): Promise<{ call: Call; results?: readonly ApiResult[] }> {
    const body = JSON.stringify({ operations });
    const call = await httpCall(this.#world, visit, { space: this.#space, line: "POST /v1/batch", body });
    return { call, results: call.value?.status === 200 ? JSON.parse(call.value.text).results : undefined };
  }

  async #read(visit: Visit, key: string, check: (value: string | undefined) => void): Promise<void> {
    const halo = visit.client(this.#space);
    let value: string | undefined;
    const read = await visit.call({ ...this.#spec("get", key), kind: "read" }, async () => {
      value = await halo.get(key, visit.app.text, { consistency: "strong" });
    });
    if (read.outcome === "ok") check(value);
  }

  #check(call: Call, writes: readonly Write[], marks: readonly number[]): void {
    this.#world.judged("a batch keeps the order of a key");
    const problem = orderProblem(writes, marks);
    if (problem === undefined) return;
    const shown = writes.map(({ op, outcome }, at) => `${at} ${op} ${outcome}`).join(", ");
    this.#world.violation("safety", `batch: ${problem}`, `the value has the writes ${marks} of: ${shown}`, { call });
  }

  #spec(verb: string, key: string): CallSpec {
    return { label: `${verb} ${key}`, space: this.#space, needs: [key], kind: "write" };
  }
}

function drawWrites(random: SeededRandom): readonly Drawn[] {
  return Array.from({ length: 2 + random.below(6) }, () => {
    const op = drawVariant<Drawn["op"]>(random, { append: 4, set: 1, delete: 1 });
    return { op, bytes: op === "append" && random.chance(0.03) ? VALUE_BYTES_MAX + 1 : 0 };
  });
}

/** A bound leaves room for the bits of the earlier writes, so it refuses an increment only after a later write. */
function drawCounterWrites(random: SeededRandom): readonly CounterWrite[] {
  const others = random.pick([0, 1]);
  return Array.from({ length: 2 + random.below(4) }, (_, at) => {
    const bit = `${2 ** at}`;
    const writes = {
      increment: { op: "increment", by: bit },
      bounded: { op: "increment", by: bit, max: `${2 ** (at + 1) - 1}` },
      set: { op: "set", value: { text: bit } },
      delete: { op: "delete" },
    } as const;
    return writes[drawVariant(random, { increment: 3, bounded: 2 * others, set: others, delete: others })];
  });
}

function outcomeOfResult(result: ApiResult | undefined): Write["outcome"] {
  if (result === undefined || result.problem === "unknown-outcome") return "unknown";
  return result.status < 300 ? "ok" : "refused";
}

function bitsOf(value = "0"): number[] {
  return [...Number(value).toString(2)].reverse().flatMap((bit, at) => (bit === "1" ? at : []));
}

function outcomeOf(result: ItemResult<unknown> | undefined): Write["outcome"] | undefined {
  if (result === undefined) return undefined;
  if (result.ok) return "ok";
  return result.error.name === "HaloUnknownOutcomeError" ? "unknown" : "refused";
}

function marksOf(value = ""): number[] {
  return Array.from(value.matchAll(/<(\d+)>/g), ([, at]) => Number(at));
}
