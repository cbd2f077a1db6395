// Lists on all shards, to which transactions and single writes append: the history that Elle's method needs.

import { INTENT_TIMEOUT_MS } from "../../../common/keys/limits.ts";
import type { Comparison, TransactionOperation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import {
  checkStrictSerializability,
  type ListTransaction,
} from "../../../verification/checkers/transactions/strict-serializability.ts";
import type { Report } from "../checkers/report.ts";
import { bytesOf, textOf } from "../values.ts";
import type { Actor, WorkloadObject } from "../workload/actor.ts";
import { doneSince, getOf, reportFirst, type Sent, target, transact } from "./requests.ts";

const BOUND_MS = 50;
/** The bound with room for drifting clocks. */
const STALE_MS_MAX = 1.1 * BOUND_MS;

export class AppendLists implements WorkloadObject {
  readonly keys: readonly string[];
  readonly #history: ListTransaction[] = [];
  readonly #weakReads: ListTransaction[] = [];

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }

  async act(actor: Actor): Promise<void> {
    const draw = actor.random.next();
    const keys = actor.random.shuffled(this.keys).slice(0, actor.random.pick([2, 2, 3, 4]));
    if (draw < 0.35) await this.#readAndAppend(actor, keys);
    else if (draw < 0.55) await this.#compareAndPut(actor, keys);
    else if (draw < 0.67) await this.#appendAlone(actor, actor.random.pick(keys));
    else if (draw < 0.8) for (const key of keys) await this.#read(actor, key);
    else await this.#readOneShard(actor, actor.random.pick(keys));
  }

  async readAll(actor: Actor): Promise<void> {
    await Promise.all(this.keys.map((key) => this.#read(actor, key)));
  }

  check(reportOf: (checker: string) => Report): void {
    reportFirst(checkStrictSerializability(this.#history, this.#weakReads), reportOf);
  }

  /** One request. Some have an operation that fails, and some apply their second branch. */
  async #readAndAppend(actor: Actor, keys: readonly string[]): Promise<void> {
    const { random } = actor;
    const element = actor.unique();
    const written = keys.filter(() => random.chance(0.7));
    const read = keys.filter((key) => !written.includes(key) || random.chance(0.4));
    const failing = written.length > 0 && random.chance(0.08) ? random.pick(written) : undefined;
    const operations: TransactionOperation[] = [
      ...read.map(getOf),
      ...written.map((key) => ({ ...writeOf("append", key, [element]), ...(key === failing ? NEVER : {}) })),
    ];
    const inElse = {
      compare: [{ ...target(random.pick(this.keys)), ...NEVER }],
      onSuccess: [writeOf("append", random.pick(this.keys), ["wrong-branch"])],
      onFailure: operations,
    };
    const sent = await transact(actor, random.chance(0.12) ? inElse : { onSuccess: operations });
    const outcome = failing === undefined ? sent.outcome : "fail";
    this.#history.push({ ...sent, outcome, reads: readsOf(sent, read), appends: appendsOf(written, element) });
    if (sent.outcome !== "ok" || written.length === 0) return;
    const readBack = () => this.#readBack(actor, sent, random.pick(written), element);
    // Also while a replica that has missed the transaction's end recovers its intent.
    actor
      .sleep(random.between(0.8, 1) * INTENT_TIMEOUT_MS)
      .then(readBack)
      .catch(actor.world.checks.failed);
    if (random.chance(0.7)) await readBack();
  }

  /** As the client's function does it. Keys that are only compared show write skew. */
  async #compareAndPut(actor: Actor, keys: readonly string[]): Promise<void> {
    const seen = (await Promise.all(keys.map((key) => this.#read(actor, key)))).filter((one) => one !== undefined);
    if (seen.length === 0) return;
    const element = actor.unique();
    const written = seen.filter(() => actor.random.chance(0.5));
    const readOtherwise = actor.random.chance(0.3) ? keys : [];
    const sent = await transact(actor, {
      compare: seen.map(({ unchanged }) => unchanged),
      onSuccess: written.map(({ key, list }) => writeOf("put", key, [...list, element])),
      onFailure: readOtherwise.map(getOf),
    });
    const reads = Object.fromEntries(seen.map(({ key, list }) => [key, list]));
    const appends = Object.fromEntries(written.map(({ key }) => [key, element]));
    const hasLost = sent.told?.succeeded === false;
    this.#history.push({ ...sent, outcome: hasLost ? "fail" : sent.outcome, reads, appends });
    if (hasLost) this.#history.push({ ...sent, reads: readsOf(sent, readOtherwise), appends: {} });
  }

  async #appendAlone(actor: Actor, key: string): Promise<void> {
    const element = actor.unique();
    const { client, invokedMs, returnedMs, outcome } = await actor.write("lists", writeOf("append", key, [element]));
    this.#history.push({
      client,
      callMs: invokedMs,
      returnMs: returnedMs,
      outcome,
      reads: {},
      appends: { [key]: element },
    });
  }

  /** Reads strongly. Undefined: there was no answer. */
  async #read(actor: Actor, key: string) {
    const { outcome, entry, invokedMs } = await actor.get("lists", key, "strong");
    if (outcome !== "ok") return undefined;
    const list = listOf(entry?.value);
    this.#history.push({ ...doneSince(actor, invokedMs), reads: { [key]: list }, appends: {} });
    const unchanged: Comparison = {
      ...target(key),
      ...(entry ? { ifMatch: [entry.version] } : { ifNoneMatch: "any" }),
    };
    return { key, list, unchanged };
  }

  /** Race: the transaction has answered, but its intents may still be there. Reads above `eventual` must show it. */
  async #readBack(actor: Actor, { from }: Sent, key: string, element: string): Promise<void> {
    const level = actor.random.pick(["strong", "bounded"] as const);
    if (from === undefined) return;
    const boundMs = level === "bounded" ? BOUND_MS : undefined;
    if (level === "bounded") await actor.sleep(STALE_MS_MAX);
    actor.changeEdge();
    const reply = await actor.orGone(actor.client.read({ ...target(key), level, boundMs }));
    if (reply.status !== "ok" || listOf(reply.entry?.value).includes(element)) return;
    const message = `a ${level} read of ${key} from ${JSON.stringify(reply.from)} lacks ${element} from ${JSON.stringify(from)}`;
    actor.world.checks.report("read your writes", message);
  }

  /**
   * Reads all lists of the key's shard in one batch. Batches are not atomic: the near cache may answer some keys with older
   * or newer lists. So only the keys that a replica has answered count as one read.
   */
  async #readOneShard(actor: Actor, key: string): Promise<void> {
    const { slots } = actor.world.directory;
    const keys = this.keys.filter((other) => slots[slotOf(other)] === slots[slotOf(key)]);
    const level = actor.random.pick(["strong", "bounded", "eventual", "eventual"] as const);
    const callMs = actor.nowMs;
    const boundMs = level === "bounded" ? BOUND_MS : undefined;
    const answer = await actor.orGone(actor.client.batch(keys.map(getOf), { level, boundMs }));
    // If a slot has moved in the meantime, several shards answer.
    if (!("items" in answer) || answer.from.length !== 1) return;
    const lists = answer.items.flatMap((item, at) =>
      "kind" in item && item.kind === "entry" && item.hit === undefined ? [[keys[at], listOf(item.entry?.value)]] : [],
    );
    if (level !== "strong" && lists.length > 1) actor.world.coverage.count("weak read of several keys of transactions");
    const read = { ...doneSince(actor, callMs), reads: Object.fromEntries(lists), appends: {} };
    (level === "strong" ? this.#history : this.#weakReads).push(read);
  }
}

/** A condition that no list meets. */
const NEVER = { ifValue: bytesOf("never") };

function writeOf(kind: "append" | "put", key: string, list: readonly string[]) {
  return { kind, ...target(key), value: bytesOf(`${list.join(" ")} `), contentType: "text/plain" };
}

function listOf(value: Uint8Array | undefined): readonly string[] {
  return value === undefined ? [] : textOf(value).split(" ").slice(0, -1);
}

function appendsOf(keys: readonly string[], element: string): ListTransaction["appends"] {
  return Object.fromEntries(keys.map((key) => [key, element]));
}

/** `keys`: those of the gets with which the applied branch begins. */
function readsOf({ told }: Sent, keys: readonly string[]): ListTransaction["reads"] {
  if (told === undefined) return {};
  const lists = told.results.map((result) => (result.kind === "value" ? listOf(result.found?.value) : undefined));
  return Object.fromEntries(keys.map((key, at) => [key, lists[at] ?? ["no-result"]]));
}
