// Maps outcomes of the store to HTTP problems, for replies and for the results in a batch.

import { entityTag } from "../../../common/http/entity-tag.ts";
import { type Problem, problem } from "../../../common/http/problem.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { type Failure, isFailure, type Outcome } from "../../../durable/wire/commands.ts";
import { type ReplyHeaders, TABLE_RETRY_AFTER_SECONDS } from "../../router/replies.ts";

export interface OutcomeProblem {
  readonly problem: Problem;
  /** What the client needs for its next step: the current version, or when to try again. */
  readonly headers: ReplyHeaders;
}

const UNCHANGED = "; nothing was changed";

/** Returns the problem of an outcome, or undefined if the mutation was applied. */
export function problemOfOutcome(outcome: Outcome): OutcomeProblem | undefined {
  return isFailure(outcome) ? problemOfFailure(outcome) : undefined;
}

export function problemOfFailure(outcome: Failure): OutcomeProblem {
  switch (outcome.kind) {
    case "precondition_failed":
      return preconditionFailed(outcome.version, outcome.sourceVersion);
    case "idempotency_conflict":
      return found(
        "idempotency-conflict",
        "this Idempotency-Key came with a different request before; expected a new one",
      );
    case "not_found":
      return found("not-found", "the key does not exist or has expired");
    case "not_a_number":
      return found(
        "not-a-number",
        "the value is not an integer (with float: a number); set it to one, or use another key; nothing was changed",
        versionHeaders(outcome.version),
      );
    case "out_of_range":
      return found(
        "out-of-range",
        `the number stays ${outcome.value}; the result would pass min, max or the range of integers`,
      );
    case "too_large":
      return found(
        "value-too-large",
        `the value has ${outcome.bytes} bytes; expected at most ${VALUE_BYTES_MAX} here; nothing was changed`,
      );
    case "fill_refused":
      return found(
        "fill-refused",
        "the fill lease has expired, or the key was written or purged since; nothing was changed",
        versionHeaders(outcome.version),
      );
    case "table_full":
      return found(
        "table-full",
        "the shard has no capacity for more fills, purges or new namespaces of this caller; nothing was changed",
        {
          "Retry-After": String(TABLE_RETRY_AFTER_SECONDS),
        },
      );
    case "incomplete_upload":
      return found("unavailable", "parts of the value were lost on the way; nothing was changed, send it again");
    case "transaction_failed": {
      const inner = problemOfOutcome(outcome.outcome);
      const said = inner?.problem.detail ?? outcome.outcome.kind;
      const detail = `operation ${outcome.at}: ${said}`;
      return found("transaction-failed", said.endsWith(UNCHANGED) ? detail : detail + UNCHANGED);
    }
    // The leader handles these itself, by waiting or by redirecting the caller.
    case "conflict":
    case "moving":
    case "moved":
      return found("unavailable", `the key is locked or its slot is moving${UNCHANGED}`);
  }
}

export function preconditionFailed(version: number | undefined, sourceVersion?: number | undefined): OutcomeProblem {
  const headers = versionHeaders(version);
  if (sourceVersion !== undefined) headers["Halo-Source-Version"] = String(sourceVersion);
  // The client reads the version from this text if a proxy has removed the ETag.
  const detail =
    version === undefined
      ? "the key does not exist; nothing was changed"
      : `the current version is ${entityTag(version)}; nothing was changed`;
  return found("precondition-failed", detail, headers);
}

/** Explains the 412 of a request whose If-Match has a weak tag. Returns any other problem unchanged. */
export function withWeakTagHint(failed: Problem, request: Request): Problem {
  if (failed.slug !== "precondition-failed" || !/(?:^|[\s,])W\/"/.test(request.headers.get("If-Match") ?? ""))
    return failed;
  const hint =
    "If-Match has a weak tag, which never matches. A proxy has probably weakened the ETag: send it without W/";
  return problem(failed.slug, `${failed.detail}. ${hint}`);
}

function found(slug: Problem["slug"], detail: string, headers: ReplyHeaders = {}): OutcomeProblem {
  return { problem: problem(slug, detail), headers };
}

function versionHeaders(version: number | undefined): ReplyHeaders {
  return version === undefined || version === 0 ? {} : { ETag: entityTag(version) };
}
