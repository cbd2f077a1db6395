// Pure. The result of one check of the self-test.

export interface Outcome {
  readonly verdict: "pass" | "fail" | "not checked";
  /** What was checked, what went wrong, or why nothing was checked. */
  readonly detail: string;
}

/** The most problems that one outcome quotes. */
const PROBLEMS_SHOWN_MAX = 3;

/** Passes with `detail` if there are no problems. */
export function outcomeOf(problems: readonly string[], detail: string): Outcome {
  if (problems.length === 0) return { verdict: "pass", detail };
  const more = problems.length - PROBLEMS_SHOWN_MAX;
  const lines = [...problems.slice(0, PROBLEMS_SHOWN_MAX), ...(more > 0 ? [`and ${more} more`] : [])];
  return { verdict: "fail", detail: lines.join("\n") };
}

export function notChecked(detail: string): Outcome {
  return { verdict: "not checked", detail };
}

export function failed(error: unknown): Outcome {
  return { verdict: "fail", detail: messageOf(error) };
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
