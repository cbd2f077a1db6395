// The application of a calm seed: its keys with their models, the options that it draws, and how it makes a call.

import type { Consistency, Halo, Lifetime } from "../../../../client/index.ts";
import { TIME_MS_MAX } from "../../../../common/keys/limits.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, Space } from "../call.ts";
import { boundMsOf, drawOptions, drawVariant } from "../draw.ts";
import type { Rule } from "../rules.ts";
import type { Edge, Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { expiryOf, KeyModel, type Read, type Span, type Value } from "./model.ts";
import { EVENTUAL_AGE_MS, LATE_EXPIRY_MS, SILENCE_MS } from "./tolerances.ts";

export const TAGS = ["red", "blue"];
export const LEVELS: readonly Consistency[] = [
  "strong",
  "eventual",
  "eventual",
  ...[0, 1_000, 5_000, 600_000].map((boundedMs) => ({ boundedMs })),
];

export interface Key {
  readonly name: string;
  readonly space: Space;
  readonly model: KeyModel;
}

/** A call whose request has ended, with its work in the background, at `settledMs`. */
export interface Settled<T> extends Span {
  readonly call: Call<T>;
  readonly settledMs: number;
  /** Only an embedded client is promised its isolate's own writes. */
  readonly isolate: object | undefined;
}

/** The traffic of some hours or days. */
export interface Phase {
  /** The mean pause between two scenes. Lifetimes are a few such pauses long, so that calls meet all their stages. */
  readonly pauseMs: number;
  readonly levels: readonly Consistency[];
  readonly edges: readonly Edge[];
}

export class Site {
  readonly world: World;
  readonly random: SeededRandom;
  /** The namespace of `keys`. */
  readonly space: Space;
  readonly keys: readonly Key[];
  /** A cached response, whose name is its URL. */
  readonly page: Key;
  readonly deployedMs: number[] = [];
  phase: Phase;
  readonly #defaultTtlMs: number | undefined;
  #texts = 0;

  constructor(world: World, random: SeededRandom) {
    this.world = world;
    this.random = random;
    this.#defaultTtlMs = random.pick([undefined, 60_000, 1_800_000]);
    this.space = world.addSpace("values", this.#defaultTtlMs === undefined ? {} : { ttlMs: this.#defaultTtlMs });
    this.keys = ["a", "b", "c"].map((name) => ({ name, space: this.space, model: new KeyModel() }));
    this.page = { name: "https://site.test/", space: { ...this.space, namespace: "pages" }, model: new KeyModel() };
    this.phase = { pauseMs: 1_000, levels: LEVELS, edges: world.edges };
  }

  /** Makes a request with one call, which must succeed or throw the error that it `expects`. */
  async request<T>(
    { label, space, expects }: { readonly label: string; readonly space: Space; readonly expects?: string },
    send: (halo: Halo, visit: Visit) => Promise<T>,
  ): Promise<Settled<T>> {
    const edge = this.random.pick(this.phase.edges);
    const spec = { label, space, needs: "home", kind: "write", expects: expects ? [expects] : [] } as const;
    let call: Call<T> | undefined;
    await this.world.sleep(this.random.pick([1, 1, 1, 10, 100]));
    await this.world.visit(async (visit) => {
      call = await visit.call(spec, () => send(visit.client(space), visit));
    }, edge);
    if (call === undefined) throw new Error(`${label} has not returned`);
    const { startMs, endMs, error } = call;
    this.check("calm: a call succeeds", error === undefined || error.name === expects, call);
    const isolate = edge.connection === "embedded" ? call.isolate : undefined;
    return { call, startMs, endMs, settledMs: this.world.nowMs, isolate };
  }

  /** `values`: those that the model allows, for the message. */
  check(rule: Rule, holds: boolean, call: Call, values: readonly (Value | undefined)[] = []): void {
    const { world } = this;
    world.judged(rule);
    if (holds) return;
    const time = ({ startMs, endMs }: Span) => `${world.timeline.format(startMs)} to ${world.timeline.format(endMs)}`;
    const allowed = values.map((one) =>
      one === undefined ? "nothing" : `${one.text} ${JSON.stringify(one.lifetime)}, fresh until ${time(one.expiry)}`,
    );
    world.violation("safety", rule, `broken by ${call.label}; the model has [${allowed.join("; ")}]`, { call });
  }

  /** Whether the call may have met a silent shard by `endMs`. An isolate's circuit counts from its first call that has. */
  maySeeSilence({ call, startMs }: Settled<unknown>, endMs: number): boolean {
    const { calls, health } = this.world;
    const starts = health.disturbances.filter(
      ({ kind, fromMs, untilMs }) => kind === "slow_start" && fromMs <= endMs && untilMs >= startMs,
    );
    if (starts.length === 0 && !this.mayLoseLease({ startMs, endMs })) return false;
    const sinceMs = Math.min(startMs, ...starts.map(({ fromMs }) => fromMs));
    return calls.some(
      (one) => one.isolate === call.isolate && one.endMs >= sinceMs && Math.ceil(endMs - one.startMs) >= SILENCE_MS,
    );
  }

  /** A deployment ends a lease, and so does a move of its key to other objects (docs/use/http/fills.md). */
  mayLoseLease({ startMs, endMs }: Span): boolean {
    const topologies = this.world.topologies.during(this.space.home, startMs, endMs);
    const isMoving = topologies.some(({ moves, shards }) => moves ?? shards.some(({ former }) => former?.length));
    return isMoving || this.deployedMs.some((atMs) => startMs <= atMs && atMs <= endMs);
  }

  drawLevel(): Consistency {
    return this.random.pick(this.phase.levels);
  }

  /** Whole seconds, so that a response can have it too, and longer than any load. */
  drawDurationMs(): number {
    return 1_000 * Math.ceil((this.phase.pauseMs * this.random.logarithmic(0.5, 6)) / 1_000 + 6);
  }

  drawWindows(): Lifetime {
    const table = { staleWhileRevalidateMs: [this.drawDurationMs()], staleIfErrorMs: [this.drawDurationMs()] };
    return drawOptions<Record<keyof typeof table, number>>(this.random, table, 0.45);
  }

  drawLifetime(): Lifetime {
    const ms = this.drawDurationMs();
    const lifetimes = {
      none: {},
      short: { ttlMs: ms, ...this.drawWindows() },
      long: { ttlMs: 30 * ms, ...this.drawWindows() },
      instant: { expiresAt: Math.ceil(this.world.nowMs) + 2 * ms, ...this.drawWindows() },
      latest: { expiresAt: TIME_MS_MAX, ...this.drawWindows() },
      sliding: { slidingMs: ms },
    };
    return lifetimes[drawVariant(this.random, { none: 1, short: 6, long: 2, instant: 1, latest: 0.5, sliding: 3 })];
  }

  newText(): string {
    return `v${++this.#texts}`;
  }

  /** The value of a write during `span`. Without a lifetime, it gets that of its namespace. */
  written(text: string, { tags, ...given }: Lifetime & Pick<Value, "tags">, span: Span): Value {
    const lifetime = Object.keys(given).length > 0 ? given : { ttlMs: this.#defaultTtlMs };
    return { text, tags, lifetime, expiry: expiryOf(lifetime, span), written: span };
  }
}

/** What a call at this level must include, and the times by which it may judge a lifetime. */
export function readOf({ startMs, endMs, isolate }: Settled<unknown>, level: Consistency): Read & { clock: Span } {
  const boundMs = level === "eventual" ? EVENTUAL_AGE_MS : boundMsOf(level);
  return { startMs, endMs, isolate, boundMs, clock: { startMs: startMs - Math.min(boundMs, LATE_EXPIRY_MS), endMs } };
}
