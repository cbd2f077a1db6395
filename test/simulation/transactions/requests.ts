// How the clients of these worlds send transactions, and what they know about them afterwards.

import type { GetOperation, Outcome, TransactionMutation } from "../../../durable/store/command.ts";
import type { ServedBy } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Attempt } from "../../../verification/checkers/transactions/attempt.ts";
import type { Violation } from "../../../verification/checkers/violation.ts";
import type { WriteResult } from "../../../worker/shards/operations.ts";
import type { Report } from "../checkers/report.ts";
import type { Answer } from "../client-timeout.ts";
import type { Actor } from "../workload/actor.ts";
import { inWords } from "../workload/history.ts";

const IDEMPOTENT_SHARE = 0.7;
/** Of the transactions with an idempotency key: those that are sent again without waiting for the reply. */
const EARLY_RETRY_SHARE = 0.15;
/** Of the replies: those that the client loses. */
const LOST_SHARE = 0.1;
const TRIES_MAX = 3;

export type Lists = Partial<Pick<TransactionMutation, "compare" | "onSuccess" | "onFailure">>;

/** `outcome` is `ok` if one of the branches was applied. */
export interface Sent extends Attempt {
  readonly told?: Extract<Outcome, { kind: "transaction" }>;
  readonly from?: ServedBy;
}

export function target(key: string): { readonly slot: number; readonly key: string } {
  return { slot: slotOf(key), key };
}

export function getOf(key: string): GetOperation {
  return { kind: "get", ...target(key) };
}

export function transactionOf({ compare = [], onSuccess = [], onFailure = [] }: Lists): TransactionMutation {
  const [first] = [...compare, ...onSuccess, ...onFailure];
  if (first === undefined) throw new RangeError("a transaction needs a key");
  return { kind: "transaction", ...target(first.key), compare, onSuccess, onFailure };
}

/** Sends a transaction. With an idempotency key, it may go through several edges, which must all tell the same. */
export async function transact(actor: Actor, lists: Lists): Promise<Sent> {
  const { checks, coverage } = actor.world;
  const begun = { client: actor.number, callMs: actor.nowMs };
  const replies = await repliesTo(actor, transactionOf(lists));
  const answers = replies.flatMap(({ reply, returnMs }) => (reply.status === "ok" ? [{ ...reply, returnMs }] : []));
  const first = answers.find(({ outcome }) => outcome.kind === "transaction");
  if (first?.outcome.kind !== "transaction") {
    const isOpen = answers.length === 0 && replies.some(({ reply }) => isUnknown(reply));
    coverage.count(isOpen ? "transaction with an unknown fate" : "transaction failed whole");
    return { ...begun, ...(isOpen ? UNKNOWN : { outcome: "fail", returnMs: actor.nowMs }) };
  }
  const told = new Set(answers.map(({ outcome }) => verdictOf(outcome)));
  if (told.size > 1) checks.report("applied once", `one transaction was answered with ${[...told].join(" and ")}`);
  coverage.count(first.outcome.succeeded ? "transaction done" : "transaction done else");
  return { ...begun, outcome: "ok", returnMs: first.returnMs, told: first.outcome, from: first.from };
}

const UNKNOWN = { outcome: "unknown", returnMs: Number.POSITIVE_INFINITY } as const;

function verdictOf(outcome: Outcome): string {
  if (outcome.kind !== "transaction") return outcome.kind;
  return inWords([outcome.succeeded, outcome.results.map((result) => ("version" in result ? result.version : 0))]);
}

interface Reply {
  readonly reply: Answer<WriteResult>;
  readonly returnMs: number;
}

/** Returns the replies in the order of their arrival. */
async function repliesTo(actor: Actor, plain: TransactionMutation): Promise<readonly Reply[]> {
  const { random, world } = actor;
  const id = actor.unique();
  const isIdempotent = plain.onSuccess.some(({ kind }) => kind !== "get") && random.chance(IDEMPOTENT_SHARE);
  const mutation = isIdempotent ? { ...plain, idempotency: { id, fingerprint: id } } : plain;
  const replies: Reply[] = [];
  const send = async (): Promise<void> => {
    const reply = await actor.orGone<WriteResult>(actor.client.write(mutation));
    world.note(`client${actor.number}`, `transaction ${id}`, reply.status);
    if (reply.status === "invalid") world.checks.report("invariants", `${id} was refused: ${reply.reason}`);
    replies.push({ reply, returnMs: actor.nowMs });
  };
  const sendAgain = async (): Promise<void> => {
    await actor.sleep(random.logarithmic(0.1, 300));
    world.coverage.count("transaction sent again through another edge");
    actor.changeEdge();
    await send();
  };
  await Promise.all([send(), isIdempotent && random.chance(EARLY_RETRY_SHARE) && sendAgain()]);
  const isAnswered = () => replies.some(({ reply }) => reply.status === "ok") && !random.chance(LOST_SHARE);
  while (isIdempotent && replies.length < TRIES_MAX && !isAnswered()) await sendAgain();
  return replies;
}

function isUnknown({ status }: Answer<WriteResult>): boolean {
  return status === "gone" || status === "unknown";
}

/** A request that has succeeded just now. */
export function doneSince(actor: Actor, callMs: number): Attempt {
  return { client: actor.number, callMs, returnMs: actor.nowMs, outcome: "ok" };
}

export function reportFirst([first]: readonly Violation[], reportOf: (checker: string) => Report): void {
  if (first !== undefined) reportOf(first.checker)([first.message, ...first.evidence].join("\n"));
}
