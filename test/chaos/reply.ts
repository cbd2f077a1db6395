// Pure. Turns a reply of the HTTP API, or its absence, into the outcome of an operation: it succeeded, it certainly
// changed nothing, or its outcome is unknown. docs/use/api.md is the contract.

import type { HttpReply } from "../../tools/load/http-reply.ts";
import type { HttpFailure } from "../../tools/load/workload.ts";
import type { ClientOperation } from "../../verification/checkers/client-operation.ts";
import { parseServedBy } from "../support/served-by.ts";

export type Answer = Pick<
  ClientOperation,
  "outcome" | "result" | "met" | "shard" | "replica" | "term" | "index" | "version"
>;

export interface ReadAnswer {
  readonly answer: Answer;
  /** Whether no fault explains this reply. */
  readonly isUnexpected: boolean;
}

const NOT_FOUND = "/problems/not-found";
const PRECONDITION_FAILED = "/problems/precondition-failed";
const UNKNOWN_OUTCOME = "/problems/unknown-outcome";
/** Problems after which nothing was changed. They are expected while regions fail. */
const REFUSALS = new Map([
  ["/problems/unavailable", "unavailable"],
  ["/problems/overloaded", "overloaded"],
]);

export function readAnswer(op: ClientOperation["op"], outcome: HttpReply | HttpFailure): ReadAnswer {
  if (outcome.kind === "failure") {
    // "refused" means that no connection was opened, so nothing was sent. After any other failure, the edge may have
    // carried out the operation.
    const isRefused = outcome.reason === "refused";
    return expected({ outcome: isRefused ? "fail" : "unknown", result: outcome.reason });
  }
  const type = outcome.status >= 400 ? problemType(outcome) : "";
  const from = servedByOf(outcome);
  if (outcome.status === 200 && op === "read") return expected({ outcome: "ok", result: outcome.text(), ...from });
  if (type === NOT_FOUND && op === "read") return expected({ outcome: "ok", result: null, ...from });
  if ((outcome.status === 201 || outcome.status === 204) && op !== "read") {
    return expected({ outcome: "ok", result: resultOf(op, outcome), ...from });
  }
  if (type === PRECONDITION_FAILED && op === "cas") {
    return expected({ outcome: "fail", result: from.version === undefined ? "absent" : "mismatch", ...from });
  }
  if (type === UNKNOWN_OUTCOME && op !== "read") return expected({ outcome: "unknown", result: "unknown-outcome" });
  const refusal = REFUSALS.get(type);
  if (refusal !== undefined) return expected({ outcome: "fail", result: refusal });
  return {
    answer: { outcome: op === "read" ? "fail" : "unknown", result: `${outcome.status} ${type}`.trim() },
    isUnexpected: true,
  };
}

function expected(answer: Answer): ReadAnswer {
  return { answer, isUnexpected: false };
}

function resultOf(op: ClientOperation["op"], reply: HttpReply): string {
  if (op === "delete") return reply.header("halo-existed") === "true" ? "deleted" : "absent";
  if (op === "cas") return "swapped";
  return reply.status === 201 ? "created" : "replaced";
}

function servedByOf(reply: HttpReply): Partial<Answer> {
  const from = parseServedBy(reply.header("halo-served-by") ?? "");
  const met = reply.header("halo-consistency");
  return {
    ...(isLevel(met) ? { met } : {}),
    ...withNumber("shard", from?.shard),
    ...withNumber("replica", from?.replica),
    ...withNumber("term", from?.term),
    ...withNumber("index", from?.index),
    ...withNumber("version", numberOf(reply.header("etag")?.replaceAll('"', ""))),
  };
}

function isLevel(text: string | undefined): text is NonNullable<Answer["met"]> {
  return text === "strong" || text === "bounded" || text === "eventual";
}

function withNumber<Name extends string>(name: Name, value: number | undefined): Partial<Record<Name, number>> {
  return value === undefined ? {} : ({ [name]: value } as Record<Name, number>);
}

function numberOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function problemType(reply: HttpReply): string {
  try {
    const { type } = JSON.parse(reply.text()) as { type?: unknown };
    return typeof type === "string" ? type : "";
  } catch {
    return "";
  }
}
