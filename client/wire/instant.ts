// Checks the instants that callers pass.

import { mistakenForInstant } from "../../common/keys/lifetime.ts";
import { TIME_MS_MAX } from "../../common/keys/limits.ts";
import { invalid, shown } from "./errors.ts";

/** Returns whole milliseconds since the Unix epoch. Throws `HaloInvalidRequestError` for anything else, such as seconds. */
export function instantOf(name: string, instant: Date | number): number {
  const ms = typeof instant === "number" ? instant : instant?.getTime?.();
  const whole = Math.ceil(ms);
  const mistake = mistakenForInstant(whole);
  if (ms >= 0 && whole <= TIME_MS_MAX && mistake === undefined) return whole;
  const hint = mistake === undefined ? ", from 1980 to 2254" : `, not ${mistake}`;
  throw invalid(
    "malformed-ttl",
    `${name} is ${shown(instant)}: expected a Date or milliseconds since the Unix epoch${hint}`,
  );
}
