// The main rules of the checkers, and how many calls each has judged. A rule that exempts every call passes silently, so
// the gate's batch fails if one of these has judged none.

/** The arguments of `World.judged`, in the order of the table. */
export const RULES = [
  "calm: a call succeeds",
  "calm: a live value is found",
  "calm: an ended value is absent",
  "calm: a replica's hit is right",
  "calm: a local hit is right",
  "calm: a write finds what a read would",
  "calm: a fresh value runs no loader",
  "calm: a fresh response is a hit",
  "calm: an ended value is loaded again",
  "calm: one loader runs",
  "calm: a call loads at most once, before it returns",
  "calm: the value of a slow load is stored",
  "calm: a stale window is used",
  "calm: a stale value is within its window",
  "calm: a fresh variant is a hit",
  "calm: a visitor gets its variant, within its windows",
  "calm: a failure never replaces a usable page",
  "calm: a soft purge leaves each variant its windows",
  "calm: a variant is stored unless the origin has failed",
  "calm: a stored page has the data of its last purge",
  "calm: without a purge, a page waits only as it would uncached",
  "calm: a page reads a fresh value from its shard at most once",
  "calm: a page is not older than its last edit",
  "calm: a video is cached again after an error",
  "calm: a crowd loads a key at most three times",
  "calm: a caller waits only for a running load",
  "calm: the pages of a crowd are cached a minute later",
  "calm: a restore returns the right values",
  "calm: dead data stays bounded",
  "a call succeeds without a disturbance",
  "a call succeeds with a disturbance",
  "a lock call survives a failover",
  "a KV call survives a failover",
  "a shard recovers from lost calls",
  "a strong read is current",
  "a bounded read keeps its bound",
  "a bounded read keeps its bound during a slot move",
  "a bounded read keeps its bound with an old topology",
  "an eventual read has an age limit",
  "getOrSet must hit",
  "only one loader runs",
  "a loader runs at most once, before its call returns",
  "a response's load starts before its call returns",
  "a response must be a hit",
  "a HEAD is a hit or bypasses the cache",
  "a detail of Cache-Status has its cause",
  "a stored page is built from no purged value",
  "a page that was loaded during a purge has no purged value",
  "a purge removes a kept value only once",
  "a kept value's tag matches exactly",
  "a cached value's tag ignores case",
  "a tag keeps its matching after a change",
  "a tag keeps its matching after a slot move",
  "a limit is not exceeded",
  "a limit does not count too much",
  "a lock has one holder",
  "a free lock is not refused",
  "a KV read has one allowed result",
  "a batch keeps the order of a key",
  "a kept value stays",
  "a kept value stays while its namespace evicts",
  "only kept data refuses a write",
  "getOrSet succeeds, with or without space",
  "a repeat gets the first answer",
  "a full limit has a reserve",
  "a write that adds no data succeeds",
  "repeated refusals are quick and cheap",
  "a write ends with success or 507",
  "a 507 has a true reason",
  "kept data gets the rest of a volume",
  "removed data leaves every row",
  "a live marker is read",
] as const;

export type Rule = (typeof RULES)[number];
export type JudgedCalls = Readonly<Record<Rule, number>>;

/** Adds up the counts of several runs. A rule that has never applied has 0. */
export function judgedCalls(reports: readonly { readonly counts: Readonly<Record<string, number>> }[]): JudgedCalls {
  const totalOf = (rule: Rule) => reports.reduce((sum, { counts }) => sum + (counts[`judged ${rule}`] ?? 0), 0);
  return Object.fromEntries(RULES.map((rule) => [rule, totalOf(rule)])) as JudgedCalls;
}

export function judgedTable(judged: JudgedCalls): string {
  const rows = RULES.map((rule) => `${String(judged[rule]).padStart(8)}  ${rule}`);
  return ["Calls that each rule has judged:", ...rows].join("\n");
}
