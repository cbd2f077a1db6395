// A shard client on one real store, without replicas and delays.

import { ALL_NAMESPACES, partKey } from "../../../common/keys/keyspace.ts";
import { indexKeyOf, type Listing, positionAfter, rangeOf } from "../../../common/keys/listing.ts";
import { shown } from "../../../durable/shard/reads/shown.ts";
import type { KeyMutation, Outcome, PutMutation } from "../../../durable/store/command.ts";
import { mutationProblem } from "../../../durable/store/mutations.ts";
import type { BatchItem, ReadEntry, ScanItem } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { BatchOperation, FinalRefusal, Operations, WriteResult } from "../../../worker/shards/operations.ts";
import { OneShard } from "../store/one-shard.ts";
import { from } from "./fake-world.ts";

export const NOW_MS = 1_000_000_000;

export class StoreClient {
  nowMs: number;
  /** Counts writes and batches. */
  calls = 0;
  batches: (readonly BatchOperation[])[] = [];
  /** Called before every operation. A refusal becomes the operation's result. */
  refuse: (operation: BatchOperation | KeyMutation) => FinalRefusal | undefined = () => undefined;
  onPart: (part: number) => void = () => undefined;
  /** The most rows of a page, whatever the limit of the request is. */
  pageRows = Number.POSITIVE_INFINITY;
  readonly store = new OneShard().store;

  constructor(nowMs = NOW_MS) {
    this.nowMs = nowMs;
  }

  /** The entries that a scan of all namespaces lists, by stored key. */
  get entries(): ReadonlyMap<string, ReadEntry> {
    const items = this.#list({ namespace: ALL_NAMESPACES, prefix: "" });
    return new Map(items.map(({ slot: _, key, ...entry }) => [key, entry]));
  }

  /** Changes the store without a call, and without the checks of a replica. */
  apply(mutation: KeyMutation): Outcome {
    return this.store.apply({ stampMs: this.nowMs, mutations: [mutation] })[0] as Outcome;
  }

  put(mutation: Omit<PutMutation, "kind" | "slot">): void {
    this.apply({ kind: "put", slot: slotOf(mutation.key), ...mutation });
  }

  delete(key: string, slot = slotOf(key)): void {
    this.apply({ kind: "delete", slot, key });
  }

  async write(mutation: KeyMutation): Promise<WriteResult> {
    this.calls += 1;
    const refusal = this.#refusalOf(mutation);
    return refusal ?? { status: "ok", outcome: this.apply(mutation), from: from(0), clockMs: this.nowMs };
  }

  batch: Operations["batch"] = async (operations) => {
    this.calls += 1;
    this.batches.push(operations);
    const items = operations.map((operation): BatchItem | FinalRefusal => {
      if (operation.kind === "get")
        return this.refuse(operation) ?? { kind: "entry", entry: this.#read(operation.slot, operation.key) };
      return this.#refusalOf(operation) ?? { kind: "outcome", outcome: this.apply(operation) };
    });
    return { items, from: [from(0)], level: "strong", clockMs: this.nowMs };
  };

  scan: Operations["scan"] = async (query) => {
    const rows = this.#list(query);
    let bytesLeft = query.replyBytesMax ?? Number.POSITIVE_INFINITY;
    const items = rows.slice(0, Math.min(query.limit, this.pageRows)).filter(({ value }, at) => {
      bytesLeft -= value?.byteLength ?? 0;
      return at === 0 || bytesLeft >= 0;
    });
    const last = items.length < rows.length ? items.at(-1) : undefined;
    const next = last && positionAfter(indexKeyOf(last.key));
    const refusal = items[0] === undefined ? undefined : this.refuse({ kind: "get", ...items[0] });
    return refusal ?? { status: "ok", items, next, revision: this.store.revision, from: [from(0)], level: "strong" };
  };

  raiseVersions: Operations["raiseVersions"] = async (revision) => {
    const outcomes = this.store.apply({ stampMs: this.nowMs, mutations: [{ kind: "raise_revision", revision }] });
    return [{ shard: 0, result: { status: "ok", outcomes, from: from(0) } }];
  };

  part: Operations["part"] = async (slot, key, upload, part) => {
    this.onPart(part);
    return this.store.find(slot, partKey(key, upload, part))?.value;
  };

  #refusalOf(mutation: KeyMutation): FinalRefusal | undefined {
    const problem = mutationProblem(mutation);
    return this.refuse(mutation) ?? (problem === undefined ? undefined : { status: "invalid", reason: problem });
  }

  #read(slot: number, key: string): ReadEntry | undefined {
    const entry = this.store.read(slot, key, this.nowMs);
    return entry && shown(entry, false, Number.POSITIVE_INFINITY, this.nowMs);
  }

  #list(listing: Listing): ScanItem[] {
    return [...this.store.index(rangeOf(listing), false)].flatMap(({ head }) => {
      const entry = head && this.#read(head.slot, head.key);
      return head && entry ? [{ slot: head.slot, key: head.key, ...entry }] : [];
    });
  }
}
