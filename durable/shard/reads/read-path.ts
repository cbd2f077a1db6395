// Reads of one key, and of one part of a large value. Platform-free.

import { partKey } from "../../../common/keys/keyspace.ts";
import type { HotHint, PartReply, PartRequest, ReadOk, ReadReply, ReadRequest } from "../../wire/protocol.ts";
import { type KeyAccess, type KeyRead, type KeyView, STRONG } from "../access/key-access.ts";
import type { Ports } from "../host/replica-options.ts";
import { readClaim } from "../mechanisms/lock-queue.ts";
import type { Services } from "../mechanisms/services.ts";
import type { ReadMeter } from "./read-meter.ts";
import type { RegionReads } from "./region-reads.ts";
import { isOmitted, shown } from "./shown.ts";

const NEVER = Number.POSITIVE_INFINITY;

interface ReadPathDeps extends Ports<"timers">, Services<"core" | "store"> {
  readonly access: KeyAccess;
  readonly meter: ReadMeter;
  readonly regions: RegionReads;
}

export class ReadPath {
  readonly #deps: ReadPathDeps;

  constructor(deps: ReadPathDeps) {
    this.#deps = deps;
  }

  /** Answers a read. The method is not async, so that a read without a wait needs no promise. */
  read(request: ReadRequest): ReadReply | Promise<ReadReply> {
    const { access } = this.#deps;
    const { key, level, maxStaleMs } = request;
    const keys = [request];
    const read: KeyRead = {
      freshness: request,
      keys,
      claim: readClaim([key], level),
      maxStaleMs,
      mayPassIntentOf: level === "eventual" ? key : undefined,
    };
    return access.refusal(request, keys) ?? access.read(read, (view) => this.#answer(request, view));
  }

  /** Returns one part of a large value. */
  part(request: PartRequest): PartReply | Promise<PartReply> {
    const { access, store } = this.#deps;
    const { slot, key, upload, part } = request;
    const refusal = access.refusal(request, [request]);
    if (refusal !== undefined) return refusal;
    const reply = (): Extract<PartReply, { status: "ok" }> => {
      const bytes = store.find(slot, partKey(key, upload, part))?.value;
      return { status: "ok", bytes, from: access.servedBy() };
    };
    const found = reply();
    // Race: the reader found the value at a replica that is ahead of this one, so the part may not have arrived here
    // yet. A part never changes, so any replica that has it may return it. Only a strong read can say that the part was
    // deleted.
    return found.bytes === undefined ? access.read({ freshness: STRONG, keys: [request] }, reply) : found;
  }

  #answer(request: ReadRequest, view: KeyView): ReadOk {
    const { access, meter, ports, regions } = this.#deps;
    const { slot, key, region } = request;
    const { level, clockMs } = view;
    const entry = view.entry(slot, key);
    const nowMs = ports.timers.now();
    const found =
      entry === undefined ? undefined : shown(entry, isOmitted(entry, request), request.maxStaleMs, clockMs);
    // A reply that has passed an intent may lack a committed write, so it gets no hint, and edges do not cache it.
    const nearCacheHits = view.hasPassedIntent ? undefined : request.nearCacheHits;
    meter.noteLookup(key, entry !== undefined, nowMs, nearCacheHits);
    meter.noteReply(key, found !== undefined, nowMs, nearCacheHits);
    let reply: ReadOk = { status: "ok", entry: found, level, clockMs, from: access.servedBy() };
    if (region !== undefined && regions.note(region, 1 + (nearCacheHits ?? 0), nowMs)) {
      reply = { ...reply, hasReadReplica: true };
    }
    if (nearCacheHits === undefined || !meter.isHot(key, nowMs)) return reply;
    return { ...reply, hot: this.#hint(reply, nowMs) };
  }

  #hint({ entry, level, clockMs }: ReadOk, nowMs: number): HotHint {
    const staleMs = level === "strong" ? 0 : Math.ceil(nowMs - this.#deps.core.status.freshAsOfMs);
    const changesAtMs = Math.min(entry?.expiresMs ?? NEVER, entry?.extras?.staleMs ?? NEVER);
    return {
      staleMs: Number.isFinite(staleMs) ? staleMs : undefined,
      sameForMs: Number.isFinite(changesAtMs) ? Math.max(0, changesAtMs - clockMs) : undefined,
    };
  }
}
