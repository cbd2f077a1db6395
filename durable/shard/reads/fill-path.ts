// Fills at the leader: a caller that misses a value either gets the right to load the value, or waits for the caller
// that has this right. The rights are in the leader's memory (fill-leases.ts). Platform-free.

import { parseKey } from "../../../common/keys/keyspace.ts";
import { FILL_LEASE_MS_MAX } from "../../../common/keys/limits.ts";
import { count, Row } from "../../store/codec/fields.ts";
import { requestId, storedKeyField } from "../../store/codec/header.ts";
import { isStale } from "../../store/lifetime.ts";
import type { FillOk, FillReply, FillRequest, ReadOk, Refusal } from "../../wire/protocol.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../writes/write-path.ts";
import type { FillLease } from "./fill-leases.ts";
import { type ReadPath, shown } from "./read-path.ts";

/** Longest time that a caller may wait for another caller's value. */
export const FILL_WAIT_MS_MAX = 30_000;

const NO_MORE_FILLS: Refusal = {
  status: "full",
  reason: "this caller has as many rights to load values as the shard keeps for one caller: try again later",
  isTable: true,
};

const FIELDS = new Row<Pick<FillRequest, "key" | "leaseMs" | "waitMs" | "holder">>({
  key: storedKeyField,
  leaseMs: count(1, FILL_LEASE_MS_MAX),
  waitMs: count(0, FILL_WAIT_MS_MAX),
  holder: requestId,
});

interface FillLookup {
  readonly status: "ok";
  readonly reply: FillOk;
  /** Whether another caller loads the value, and this one has none that is good enough. */
  readonly mustWait: boolean;
  /** Value of `KeyWatch.seen` when the key was read. */
  readonly watched: number;
}

export class FillPath {
  readonly #context: ReplicaContext;
  readonly #reads: ReadPath;
  readonly #writes: WritePath;

  constructor(context: ReplicaContext, reads: ReadPath, writes: WritePath) {
    this.#context = context;
    this.#reads = reads;
    this.#writes = writes;
  }

  async fill(request: FillRequest): Promise<FillReply> {
    const { slot, key, isEarly, waitMs, owner } = request;
    const refusal = this.#context.headerRefusal(request, key) ?? invalid(request);
    if (refusal !== undefined) return refusal;
    const { timers } = this.#context.ports;
    const deadlineMs = timers.now() + waitMs;
    for (let isCounted = isEarly; ; isCounted = true) {
      const seen = await this.#reads.serve(
        { level: "strong" },
        this.#reads.unlocked({ keys: [key], mode: "stored" }, (_level, nowMs) => {
          // Race: the slot may have moved while the caller waited.
          return this.#context.ownerRefusal(slot) ?? this.#look(request, nowMs);
        }),
      );
      if (seen.status !== "ok") return seen;
      const { reply, mustWait, watched } = seen;
      // Waiting for another caller's value counts as a miss, even if the value comes.
      if (!isCounted) this.#context.hits.note(key, isHit(reply), timers.now());
      if (!mustWait || reply.fill === undefined) return reply;
      const heldMs = Math.max(1, reply.fill.untilMs - reply.clockMs);
      const remainingMs = Math.min(deadlineMs - timers.now(), heldMs);
      if (!(await this.#writes.watch.wait(key, watched, remainingMs, timers, owner))) return reply;
    }
  }

  /**
   * Reads the key once, and grants the right to load its value if that is missing or stale and no other caller has the
   * right. Both happen in the turn in which this replica is known to lead. So the right is newer than every change that
   * was acknowledged before.
   */
  #look(request: FillRequest, nowMs: number): FillLookup | Refusal {
    const { eviction, fills, hotKeys, store } = this.#context;
    const { epoch, slot, key, isEarly, holder, leaseMs, owner } = request;
    const clockMs = this.#context.clockAt(nowMs);
    const entry = store.read(slot, key, clockMs);
    eviction.noteRead(key, entry !== undefined, store.usage.keys);
    hotKeys.noteRead(key, nowMs);
    // The entry may be stale for any time: callers fall back on it if loading fails or takes too long.
    const found = entry === undefined ? undefined : shown(entry, false, Number.POSITIVE_INFINITY, clockMs);
    const from = this.#context.provenance(epoch);
    const reply: ReadOk = { status: "ok", entry: found, level: "strong", clockMs, from };
    const watched = this.#writes.watch.seen;
    const done = (fill?: FillOk["fill"], mustWait = false): FillLookup => {
      return { status: "ok", reply: fill === undefined ? reply : { ...reply, fill }, mustWait, watched };
    };
    const isFresh = entry !== undefined && !isStale(entry, clockMs);
    const lease = fills.find(key, clockMs);
    // The caller already has the right. It asks again because the reply was lost.
    if (lease?.holder === holder) return done(granted(lease));
    if (isFresh && !isEarly) return done();
    if (lease !== undefined) {
      // A caller that has a fresh value, or one that may be served while another caller loads the next, does not wait. A
      // value that is too old for that is only for callers whose loading fails.
      const mustWait = !isFresh && found?.stale !== "revalidate";
      return done({ state: "held", untilMs: lease.untilMs }, mustWait);
    }
    const tags = entry?.extras?.tags ?? [];
    const own = fills.grant({ slot, key, holder, owner, tags, untilMs: clockMs + leaseMs }, clockMs);
    return own === undefined ? NO_MORE_FILLS : done(granted(own));
  }
}

function granted({ token, untilMs }: FillLease): FillOk["fill"] {
  return { state: "granted", token, untilMs };
}

/** Whether a read counts as a hit. A value that is returned only in case loading fails does not count. */
function isHit({ entry }: ReadOk): boolean {
  return entry !== undefined && entry.stale !== "accepted";
}

function invalid(request: FillRequest): Refusal | undefined {
  const isValue = parseKey(request.key)?.kind === "value";
  const problem = FIELDS.problemOf("", request) ?? (isValue ? undefined : "key: expected one of kind value for a fill");
  return problem === undefined ? undefined : { status: "invalid", reason: problem };
}
