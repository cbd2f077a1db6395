// The errors with which the platform fails a call (see worker/shards/transport-errors.ts).

import { PLATFORM_ERRORS } from "../../tools/platform/profiles.ts";
import type { SeededRandom } from "../support/random.ts";

/** The runtime sets these independently of each other, so none of them proves that a call never ran. */
const RESET_FLAGS = ["retryable", "overloaded", "durableObjectReset", "remote"] as const;
export type ResetFlag = (typeof RESET_FLAGS)[number];

export const RESET_FLAG_COMBINATIONS: readonly (readonly ResetFlag[])[] = Array.from(
  { length: 2 ** RESET_FLAGS.length },
  (_, bits) => RESET_FLAGS.filter((_, at) => (bits >> at) & 1),
);

export function drawResetFlags(random: SeededRandom): readonly ResetFlag[] {
  return random.pick(RESET_FLAG_COMBINATIONS);
}

/** The call was certainly not delivered. */
export function connectionRefused(): Error {
  return Object.assign(new Error("connection refused"), { retryable: true });
}

/** The call was certainly not delivered. */
export function overloaded(): Error {
  const error = new Error("Durable Object is overloaded. Too many requests queued.");
  return Object.assign(error, { overloaded: true, retryable: true });
}

export function connectionLost(): Error {
  return Object.assign(new Error(PLATFORM_ERRORS.connectionLost), { retryable: true, remote: true });
}

/** The call may have been applied. */
export function objectReset(flags: readonly ResetFlag[] = ["durableObjectReset"]): Error {
  return Object.assign(new Error("The object was reset."), Object.fromEntries(flags.map((flag) => [flag, true])));
}
