// Stores markers in every place that the promise of erasure names, and removes them in every way, during the faults.
// checkers/erasure.ts then searches the objects' rows for them.

import type { Halo } from "../../../../client/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { marker } from "../../stored-markers.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import type { Workload } from "./workload.ts";

const LIFETIME_MS = 20_000;
/** A value of this size is stored in two parts. */
const LARGE_BYTES = 2 ** 20 + 1_000;
/** Longer than any run. */
const YEAR_MS = 365 * 86_400_000;

/** Returns the marker for one place of a datum, such as its key. */
type Mark = (place: string) => string;
type Send = (halo: Halo, mark: Mark, app: Visit["app"]) => Promise<unknown>;

interface Kind {
  readonly weight: number;
  readonly store: Send;
  /** It may be repeated. Absent: the data ends by itself. */
  readonly remove?: Send;
  /** Whether the key outlives the data. It then has no marker. */
  readonly keepsKey?: true;
  readonly isPurged?: true;
  readonly of?: CallSpec["of"];
}

const set = (halo: Halo, mark: Mark, options = {}) =>
  halo.set(mark("key"), mark("value"), { tags: [mark("tag")], metadata: mark("metadata"), ...options });
const remove: Send = (halo, mark) => halo.delete(mark("key"));
/** With several shards, these keys are seldom all in one. */
const keysOf = (mark: Mark) => ["key", "key2", "key3"].map(mark);

const KINDS = {
  deleted: { weight: 3, store: (halo, mark) => set(halo, mark), remove },
  overwritten: {
    weight: 2,
    keepsKey: true,
    store: (halo, mark) => set(halo, mark),
    remove: (halo, mark) => halo.set(mark("key"), "next"),
  },
  expired: { weight: 2, store: (halo, mark) => set(halo, mark, { ttlMs: LIFETIME_MS, staleIfErrorMs: LIFETIME_MS }) },
  purged_by_tag: {
    weight: 1,
    isPurged: true,
    store: (halo, mark) => set(halo, mark),
    remove: (halo, mark) => halo.purge({ tags: [mark("tag")] }),
  },
  purged_by_prefix: {
    weight: 1,
    isPurged: true,
    store: (halo, mark) => set(halo, mark),
    remove: (halo, mark) => halo.purge({ prefixes: [mark("key")] }),
  },
  /** The stored result of this call contains the value. */
  returned: {
    weight: 2,
    store: (halo, mark) => set(halo, mark),
    remove: (halo, mark) => halo.getAndDelete(mark("key")),
  },
  transacted: {
    weight: 2,
    store: (halo, mark, { op }) =>
      halo.transaction({ onSuccess: keysOf(mark).map((key) => op.set(key, mark("value"))) }),
    remove: (halo, mark, { op }) =>
      halo.transaction({ onSuccess: keysOf(mark).flatMap((key) => [op.get(key), op.delete(key)]) }),
  },
  lock: { weight: 1, of: "lock", store: (halo, mark) => halo.lock(mark("key")).acquire({ ttlMs: LIFETIME_MS }) },
  limit: {
    weight: 1,
    of: "limit",
    store: (halo, mark) => halo.rateLimit(mark("key"), { limit: 5, windowMs: LIFETIME_MS }),
  },
  /** Each part has a marker. A run stores at most one such value, because it takes long to simulate. */
  large: {
    weight: 0.2,
    store: (halo, mark) => halo.set(mark("key"), mark("value").padEnd(LARGE_BYTES, ".") + mark("value")),
    remove,
  },
} satisfies Record<string, Kind>;

type KindName = keyof typeof KINDS;

interface Datum {
  readonly kind: KindName;
  /** The first part of the names of its markers. */
  readonly name: string;
  readonly calls: Call[];
  isRemoved: boolean;
}

const markerOf = (name: string, place: string) => marker(`${name}.${place}`);

export class Erasure implements Workload {
  readonly #world: World;
  readonly #isAlone: boolean;
  readonly #space: Space;
  readonly #data: Datum[] = [];
  /** The writes of the values that are never removed, by their names. */
  readonly #kept = new Map<string, Call>();

  constructor(world: World, isAlone: boolean) {
    this.#world = world;
    this.#isAlone = isAlone;
    this.#space = world.addSpace("erasure");
  }

  /** The data that must leave all rows. A write with an unknown outcome may take effect after the removal. */
  get removed(): readonly string[] {
    const isCertain = ({ kind, calls, isRemoved }: Datum) =>
      !("remove" in KINDS[kind]) || (isRemoved && calls[0]?.outcome !== "unknown");
    return this.#data.filter(isCertain).map(({ name }) => name);
  }

  /** The values that must stay. */
  get kept(): readonly string[] {
    return [...this.#kept].flatMap(([name, { outcome }]) => (outcome === "ok" ? name : []));
  }

  /** Leaves a softly purged value, which must not keep the names of later purges. */
  async setUp(visit: Visit): Promise<void> {
    const halo = visit.client(this.#space);
    const options = { tags: ["soft"], ttlMs: YEAR_MS, staleWhileRevalidateMs: YEAR_MS };
    await visit.call(this.#spec("set soft", ["soft"]), () => halo.set("soft", "stale", options));
    const purge = { ...this.#spec("soft purge", "home"), isPurge: true };
    await visit.call(purge, () => halo.purge({ tags: ["soft"], soft: true }));
    await this.#keep(visit);
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const stored = this.#removable;
    if (stored.length > 0 && random.chance(0.4)) return this.#remove(visit, random.pick(stored));
    return random.chance(0.1) ? this.#keep(visit) : this.#store(visit, this.#drawKind(random));
  }

  async audit(visit: Visit): Promise<void> {
    // Each request has a limited number of calls to objects.
    for (const datum of this.#removable) await this.#world.visit((own) => this.#remove(own, datum));
    await this.readKept(visit, "strong");
  }

  /** The reads judge their results at once. */
  judge(): void {}

  /** An eventual read from another region also keeps its read replica alive. It may miss only a very recent write. */
  async readKept(visit: Visit, consistency: "strong" | "eventual"): Promise<void> {
    const names = this.kept;
    if (names.length === 0) return;
    const spec = { ...this.#spec(`read ${names} (${consistency})`, names), kind: "read" } as const;
    const call = await visit.call(spec, () => visit.client(this.#space).getMany(names, { consistency }));
    if (call.value === undefined) return;
    this.#world.judged("a live marker is read");
    const lost = names.filter((name, at) => call.value?.[at] !== markerOf(name, "value"));
    if (lost.length > 0) this.#world.violation("safety", "live marker is lost", `${lost}`, { call });
  }

  get #removable(): readonly Datum[] {
    return this.#data.filter(
      ({ kind, calls, isRemoved }) => "remove" in KINDS[kind] && !isRemoved && Number.isFinite(calls[0]?.endMs),
    );
  }

  #drawKind(random: SeededRandom): KindName {
    const weights = Object.fromEntries(Object.entries(KINDS).map(([kind, { weight }]) => [kind, weight]));
    // With a large value, a full database evicts, which the models of other workloads do not allow.
    if (!this.#isAlone || this.#data.some(({ kind }) => kind === "large")) weights.large = 0;
    return drawVariant(random, weights) as KindName;
  }

  #keep(visit: Visit): Promise<unknown> {
    const name = `kept${this.#kept.size}`;
    const send = () => visit.client(this.#space).set(name, markerOf(name, "value"));
    return visit.call(this.#spec(`set ${name}`, [name]), send, (call) => this.#kept.set(name, call));
  }

  #store(visit: Visit, kind: KindName): Promise<unknown> {
    const datum: Datum = { kind, name: `${kind}${this.#data.length}`, calls: [], isRemoved: false };
    this.#data.push(datum);
    return this.#send(visit, datum, "store");
  }

  async #remove(visit: Visit, datum: Datum): Promise<void> {
    if ((await this.#send(visit, datum, "remove")).outcome === "ok") datum.isRemoved = true;
  }

  #send(visit: Visit, datum: Datum, action: "store" | "remove"): Promise<Call> {
    const kind: Kind = KINDS[datum.kind];
    const mark: Mark = (place) => (place === "key" && kind.keepsKey ? datum.name : markerOf(datum.name, place));
    const isPurge = action === "remove" && kind.isPurged;
    const needs = isPurge ? "home" : datum.kind === "transacted" ? keysOf(mark) : [mark("key")];
    const spec: CallSpec = {
      ...this.#spec(`${action} ${datum.name}`, needs),
      isPurge,
      of: kind.of,
      // The workloads of these features judge how soon their calls succeed.
      role: kind.of !== undefined || datum.kind === "large" ? "impatient" : "client",
      expects: ["HaloConflictError"],
    };
    const send = async () => void (await kind[action]?.(visit.client(this.#space), mark, visit.app));
    return visit.call(spec, send, (call) => datum.calls.push(call));
  }

  #spec(label: string, needs: CallSpec["needs"]): CallSpec {
    return { label, space: this.#space, needs, kind: "write" };
  }
}
