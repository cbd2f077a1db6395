// The faults of the product that the search finds, and that are not fixed yet. They are counted, but do not fail a run.
// Keep each condition as narrow as its fault, and delete the entry with the fix.

import type { Violation } from "./violation.ts";

/** `earlier`: the violations of the run up to and including this one. */
type Condition = (violation: Violation, earlier: readonly Violation[]) => boolean;

export const KNOWN_FAILURES: Readonly<Record<string, Condition>> = {
  "The subrequest limit is not recognized": ({ kind, message, call }) =>
    kind === "subrequest limit is not named" ||
    (kind === "unexpected error" && call?.exhausted !== undefined && call.error?.slug === "internal") ||
    (kind === "logs unexpected_error" && /Invocation.spend/.test(message)),
  "The spending limit is not recognized": ({ kind, during }) =>
    during.includes("spending_limit") && (kind === "account limit is not named" || kind === "logs unexpected_error"),
  "A leader that only the edges cannot reach fails their calls": ({ kind, during }) =>
    kind === "degraded call fails" && (during.includes("route") || during.includes("clog")),
  "A source keeps working for a target that is down": ({ kind, during }) =>
    kind === "moves never rest" && during.some((one) => one !== "slow_start"),
  "A Directory without storage begins a second cluster": ({ after }, earlier) =>
    after.includes("lost_directory") && earlier.some(({ kind }) => kind === "second cluster"),
  "A voter without storage votes": ({ after, checker, kind }) =>
    after.includes("lost_voter") && (checker === "safety" || checker === "a cache caches" || /diverged/.test(kind)),
  "Refusals cause growth at any rate": ({ kind, message }) => kind === "grows without load" && /refused/.test(message),
  "One failed shard or caller opens the circuit for all": ({ kind, message }) =>
    kind === "healthy call fails" && /did not wait for Halo after a recent failure/.test(message),
  "A visitor that has left keeps its lease": ({ kind }) => kind === "waits for a visitor that has left",
  "Callers load one after another if nothing is stored": ({ kind }) =>
    kind === "queues after a load that stores nothing",
  "A client from near shares no loads in an outage, and purges only one home": ({ kind, message }) =>
    kind === "purge misses a home" || (kind === "second load in an outage" && /\(near/.test(message)),
  "A former standby keeps its data": ({ kind }) => kind === "former standby has data",
  "An isolate keeps its first settings": ({ after }) => after.includes("recovery_in_kept_isolates"),
  "A short burst keeps its shards for days": ({ kind }) => kind === "a burst lasts",
  "An isolate keeps its first tokens": ({ kind }) => kind === "replaced tokens apply",
  "The Workers of a zone share near cache entries": ({ kind }) => kind === "weak read has a neighbour's value",
  "A new isolate calls the Cache API for each parallel read": ({ kind }) => kind === "reads use up the subrequests",
  "The console's event stream uses up the free plan": ({ kind }) => kind === "watching is expensive",
  "The status omits the last entry after hibernation": ({ kind }) => kind === "wrong key count after hibernation",
  "Versions start again after a restore": ({ kind }) => kind === "version falls in a new cluster",
  "A filled cache never shrinks": ({ kind, message }) => kind === "does not shrink" && /with a cache/.test(message),
  "A quota depends on the number of shards": ({ kind }) => kind === "quota depends on the shards",
  "An expired value exists for writes": ({ kind }) => kind === "stale window affects a write",
  "A purge through `near` covers one home": ({ kind, message }) =>
    kind === "purge skips a home" && message.endsWith("(near)"),
};

export function knownFailureOf(...found: Parameters<Condition>): string | undefined {
  return Object.entries(KNOWN_FAILURES).find(([, matches]) => matches(...found))?.[0];
}
