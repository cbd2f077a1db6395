// Pure. Warns of tracing that can cost more than the cache, for `init` and `doctor`.

import { type Config, fieldAt } from "../project/change.ts";
import { lineFor } from "../project/configuration.ts";
import { valueIn } from "../project/environments.ts";

/** Up to this share of traced requests, a read or write costs about one span on average. */
const SAMPLING_RATE_MAX = 0.1;
const ADVISED_SAMPLING_RATE = 0.01;

/** Returns undefined if tracing is off, or samples few requests. By default, Cloudflare samples all of them. */
export function tracingWarning(
  file: string,
  observability: unknown,
  environment: string | undefined,
): { readonly text: string; readonly advice: string } | undefined {
  const traces = fieldAt(observability, ["traces"]);
  const rate = Number(fieldAt(traces, ["head_sampling_rate"]) ?? 1);
  if (fieldAt(traces, ["enabled"]) !== true || rate <= SAMPLING_RATE_MAX) return undefined;
  const path = ["observability", "traces", "head_sampling_rate"];
  const line = lineFor(file, [{ path, value: ADVISED_SAMPLING_RATE }]);
  return {
    text: "each traced read or write bills up to 12 spans with three replicas, which can cost more than the cache",
    advice: `set ${line}${environment === undefined ? "" : ` for ${environment}`}`,
  };
}

export function tracingNotes(file: string, config: Config, environment: string | undefined): string[] {
  const warning = tracingWarning(file, valueIn(config, environment, "observability"), environment);
  return warning === undefined
    ? []
    : [`Tracing is on, and ${warning.text}. To trace fewer requests, ${warning.advice}.`];
}
