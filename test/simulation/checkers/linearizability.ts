// Writes and strong reads of one key are linearizable: as if one register had executed them one by one, each between its
// call and its return. A write whose fate was told as open may have taken effect at any later time, or never; one that was
// refused must never take effect.

import { registerModel } from "../../../tools/checkers/register-model.ts";
import { checkLinearizability } from "../../../tools/checkers/wing-gong-lowe.ts";
import { describe, isExpiringKey, type Operation } from "../history.ts";
import type { Report } from "./report.ts";

/** Where a value got into a log. */
interface LoggedValues {
  indexOf(value: string): number | undefined;
}

export class LinearizabilityChecker {
  readonly #report: Report;
  readonly #gaveUp: Report;

  /** `gaveUp`: told of histories that are not judged. */
  constructor(report: Report, gaveUp: Report) {
    this.#report = report;
    this.#gaveUp = gaveUp;
  }

  finished(operations: readonly Operation[], truth: LoggedValues): void {
    const byKey = Map.groupBy(
      operations.filter(({ key }) => !isExpiringKey(key)),
      ({ key }) => key,
    );
    for (const [key, ofKey] of byKey) this.#checkKey(key, ofKey, truth);
  }

  #checkKey(key: string, operations: readonly Operation[], truth: LoggedValues): void {
    const history = operations
      .filter((operation) => isPartOfHistory(operation, truth))
      .map((operation) => ({
        op: operation,
        invokedMs: operation.invokedMs,
        returnedMs: operation.returnedMs,
        likelyAt: placeOf(operation, truth),
      }));
    const result = checkLinearizability(history, registerModel(versionsOf(operations)));
    if (result.kind === "undecided") this.#gaveUp(`the history of ${key} is too long to be judged`);
    if (result.kind === "violation") {
      this.#report(
        `the history of ${key} is not linearizable; next must be one of\n${result.blocked.map(describe).join("\n")}`,
      );
    }
  }
}

/**
 * Refused writes never happened. Of those whose fate is open, the ones that never got into the log need not be tried at
 * every place: it spares the search a factor of two for each. If one was seen all the same, nothing will explain it.
 */
function isPartOfHistory(operation: Operation, truth: LoggedValues): boolean {
  if (operation.outcome === "fail") return false;
  if (operation.kind === "read") return operation.met === "strong";
  if (operation.outcome === "ok" || operation.value === undefined) return true;
  return truth.indexOf(operation.value) !== undefined;
}

/** In the log, where slots stay: a read comes behind the entry that it names. */
function placeOf(operation: Operation, truth: LoggedValues): number | undefined {
  const { kind, from } = operation;
  if (kind !== "read" && operation.value !== undefined) return truth.indexOf(operation.value);
  return from === undefined ? undefined : from.index + (kind === "read" ? 0.5 : 0);
}

function versionsOf(operations: readonly Operation[]): ReadonlyMap<number, string> {
  const resultOf = new Map<number, string>();
  for (const operation of operations) {
    if (operation.kind === "read") {
      if (operation.seen !== undefined) resultOf.set(operation.seen.version, operation.seen.value);
    } else if (operation.result?.kind === "stored" && operation.value !== undefined) {
      resultOf.set(operation.result.version, operation.value);
    }
  }
  return resultOf;
}
