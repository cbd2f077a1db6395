// An application that keeps running while its data moves between Workers KV and Halo. No acknowledged write is lost
// and no deleted key returns, within the limits that docs/reference/kv.md lists.

import type { HaloKVNamespace } from "../../../../client/kv/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { describeMismatch, drawPutOptions, explains, type KVPut, type KVSeen, withCause } from "./kv-values.ts";
import { MigrationOperator, type Mode, NOTICE_MS } from "./migration-operator.ts";
import { type TimedWrite, valuesDuring } from "./visible-writes.ts";
import type { Workload } from "./workload.ts";

const KEYS = ["a", "a/b", "b", "c", "d", "e"];
/** The documented time in which a write arrives, and in which two phases may reorder writes. */
const WRITE_MS = 30_000;
/** A write that goes to KV first waits this long for Halo, twice. */
const HALO_WAIT_MS = 1_000;
/** Each export may give an expiring key another minute. */
const LATE_EXPIRY_MS = 150_000;
/** Without faults and traffic, a stage needs at most a repair and three runs of its job. */
const STAGE_STEPS_MAX = 50;
const NEVER = Number.POSITIVE_INFINITY;

interface Access {
  readonly key: string;
  readonly mode: Mode;
  readonly call: Call;
}
type Write = Access & { readonly put: KVPut | null };

const usesHalo = (mode: Mode) => mode === "halo" || mode === "only halo";
const isAcknowledged = ({ outcome, value }: Call) => outcome === "ok" && value !== false && value !== null;

export const migration = (world: World, random: SeededRandom): Workload => new Migration(world, random);

class Migration implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #operator: MigrationOperator;
  readonly #failureShare: number;
  readonly #writes: Write[] = [];
  readonly #reads: (Access & { readonly seen: KVSeen | null })[] = [];

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#space = world.addSpace("kv.migrated");
    this.#operator = new MigrationOperator(world, random, this.#space);
    this.#failureShare = random.pick([0, 0, 0.1, 0.6]);
  }

  async setUp({ random }: Visit): Promise<void> {
    await this.#world.visit((visit) => Promise.all(KEYS.slice(1).map((key) => this.#write(visit, key, "put"))));
    for (let stages = random.pick([1, 1, 1, 2, 3]); stages > 0; stages--) await this.#completeStage();
  }

  async step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    if (this.#operator.isReady && random.chance(0.4)) return this.#operator.step(visit);
    // A call of a migration makes many calls of Halo, so some requests make none.
    if (random.chance(0.35)) return undefined;
    const kind = drawVariant(random, { read: 9, put: 2, delete: 1 });
    if (kind === "read") return this.#read(visit, random.shuffled(KEYS).slice(0, random.pick([1, 1, 1, 3])));
    // The last keys change rarely, so that only the jobs move them.
    return this.#write(visit, KEYS[Math.floor(KEYS.length * random.next() ** 2.5)] as string, kind);
  }

  async audit(): Promise<void> {
    await this.#world.visit((visit) => this.#read(visit, KEYS));
    await this.#completeStage();
    await this.#world.visit((visit) => Promise.all(KEYS.map((key) => this.#read(visit, [key]))));
  }

  judge(): void {
    const world = this.#world;
    const missed = new Set(this.#writes.filter((write) => this.#mayBeMissed(write)));
    for (const { key, mode, seen, call } of this.#reads) {
      const writes = this.#writes.filter((write) => write.key === key);
      const timed = writes.map((write) => this.#timed(write, writes, mode, missed.has(write)));
      const possible = valuesDuring(timed, call.startMs, call.endMs);
      world.count(`migration read with ${possible.length === 1 ? "one possible result" : "several possible results"}`);
      if (possible.some((put) => explains(put, seen, call.startMs, call.endMs, LATE_EXPIRY_MS))) continue;
      world.violation("safety", "migration loses a write", describeMismatch(key, seen, possible), { call });
    }
    for (const { mode, call } of this.#writes) {
      const isLate = Number.isFinite(call.endMs) && call.endMs - call.startMs > 2.5 * HALO_WAIT_MS;
      if (mode === "kv" && (isLate || call.error?.slug !== undefined))
        world.violation("containment", "Halo holds up a write to KV", call.label, { call });
    }
  }

  /** Whether KV may have a write that Halo lacked when the call returned. */
  #mayBeMissed({ key, mode, call }: Write): boolean {
    if (mode !== "kv") return false;
    const overlaps = (other: Call) =>
      other !== call && other.startMs <= call.endMs && lastEffectMs(other) >= call.startMs;
    return (
      lastEffectMs(call) > call.endMs ||
      this.#world.health.of(call) !== "healthy" ||
      this.#writes.some((other) => other.key === key && overlaps(other.call))
    );
  }

  /** The promises for a write, towards a reader in the mode `reader`. `all`: the writes of its key. */
  #timed(write: Write, all: readonly Write[], reader: Mode, isMissed: boolean): TimedWrite<KVPut> {
    const { put: value, mode, call } = write;
    const { startMs, endMs } = call;
    if (!isAcknowledged(call)) return { value, startMs, settledMs: startMs + 2 * WRITE_MS, visibleMs: NEVER };
    const { reconciliations, staleMs } = this.#operator;
    const later = all.filter((other) => other.mode !== mode && other.call.startMs > startMs - WRITE_MS);
    const isBesideOtherPhase = later.some((other) => other.call.startMs < endMs + WRITE_MS);
    const timed = { value, startMs, settledMs: endMs + (isMissed || isBesideOtherPhase ? WRITE_MS : 0) };
    if (usesHalo(mode)) {
      const exportedMs = reconciliations.find(({ runMs }) => runMs > endMs)?.untilMs ?? NEVER;
      return { ...timed, visibleMs: usesHalo(reader) ? endMs : exportedMs };
    }
    const noticedMs = endMs + (isMissed ? NOTICE_MS : 0);
    const exporting = reconciliations.findLast(({ fromMs, untilMs }) => fromMs <= noticedMs && untilMs >= startMs);
    const isReplaced = later.some((other) => other.mode === "halo" && !isAcknowledged(other.call));
    if (isMissed && (exporting !== undefined || isReplaced)) return { ...timed, visibleMs: NEVER };
    // An export may overwrite the write in KV, until the next run of the job restores it.
    return {
      ...timed,
      visibleMs: Math.max(usesHalo(reader) ? noticedMs : endMs, exporting?.untilMs ?? 0) + staleMs + 1,
    };
  }

  async #completeStage(): Promise<void> {
    const [world, operator] = [this.#world, this.#operator];
    const { stage } = operator;
    operator.failureShare = 0;
    for (let steps = 0; operator.stage === stage && steps < STAGE_STEPS_MAX; steps++) {
      await world.sleep(Math.max(operator.dueMs - world.nowMs, steps > 15 ? 10_000 : 0));
      await world.visit((visit) => operator.step(visit));
    }
    const call = world.calls.at(-1);
    if (operator.stage === stage) world.violation("convergence", "migration is stuck", stage, { call });
    operator.failureShare = this.#failureShare;
  }

  async #read(visit: Visit, keys: string[]): Promise<void> {
    const { mode, store, spec } = this.#open(visit, "read", `get ${keys}`);
    const read = async (): Promise<(KVSeen | null)[]> => {
      if (keys.length > 1)
        return [...(await store.get(keys)).values()].map((text) => (text === null ? null : { text }));
      const { value, metadata } = await store.getWithMetadata(keys[0] as string);
      return [value === null ? null : { text: value, metadata }];
    };
    const call = await visit.call(spec, () => withCause(read()));
    for (const [at, seen] of call.value?.entries() ?? [])
      this.#reads.push({ key: keys[at] as string, mode, seen, call });
  }

  #write(visit: Visit, key: string, kind: "put" | "delete"): Promise<Call> {
    const [text, options] = [`${this.#writes.length}`, drawPutOptions(visit.random, this.#world.nowMs)];
    const { mode, store, spec } = this.#open(visit, "write", `${kind} ${key} ${text}`);
    const isAtomic = usesHalo(mode) && visit.random.chance(0.25);
    const send = async (): Promise<unknown> => {
      if (kind === "delete") return isAtomic ? store.getAndDelete(key) : store.delete(key);
      if (!isAtomic) return store.put(key, text, options);
      return store.compareAndSet(key, (await store.getWithVersion(key)).version, text, options);
    };
    const keep = (call: Call) =>
      this.#writes.push({ key, mode, call, put: kind === "put" ? { text, options, call } : null });
    // KV's errors reach the caller only while KV comes first. Atomic operations are refused until a repair.
    return visit.call(
      { ...spec, expects: isAtomic || !usesHalo(mode) ? ["Error"] : [] },
      () => withCause(send()),
      keep,
    );
  }

  #open(visit: Visit, kind: CallSpec["kind"], label: string) {
    const { mode, kv } = this.#operator.versionFor(visit);
    const spec: CallSpec = { label: `${label} (${mode})`, space: this.#space, needs: "home", kind, role: "store" };
    if (mode === "only kv") return { mode, spec, store: kv as HaloKVNamespace };
    const options = mode === "only halo" ? undefined : { kv, read: mode, waitUntil: visit.invocation.waitUntil };
    return { mode, spec, store: visit.app.haloKV(visit.client(this.#space), options) };
  }
}

/** A write that has failed, or has stopped waiting for Halo, may go on in the background. */
function lastEffectMs({ outcome, exhausted, startMs, endMs }: Call): number {
  return outcome === "ok" && exhausted === undefined && endMs - startMs < HALO_WAIT_MS ? endMs : startMs + WRITE_MS;
}
