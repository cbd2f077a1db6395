// The question of `halo-cache init` for a Worker whose compatibility date is too early for Halo.

import { usageError } from "../exit.ts";
import type { Change, Config } from "../project/change.ts";
import type { Questions } from "./answers.ts";
import {
  DATE_MIN,
  dateRemedies,
  flagsBreakTests,
  flagsText,
  PROMISE_FLAG_DEFAULT_SINCE,
  TESTS_PROBLEM,
} from "./compatibility.ts";

export interface DateChoice {
  readonly changes: readonly Change[];
  readonly notes: readonly string[];
}

const NO_CHANGE: DateChoice = { changes: [], notes: [] };
const FLAGS_PAGE = "https://developers.cloudflare.com/workers/configuration/compatibility-flags/";
const RAISED_NOTE =
  "The new compatibility date also applies to your own code. Remove the flags that it has made the default, because " +
  `some versions of Wrangler refuse them: see ${FLAGS_PAGE}`;
const TESTS_ADVICE = `raise the date to ${PROMISE_FLAG_DEFAULT_SINCE} or later and run this command again, or pass --beside`;

/**
 * Asks the user whether to add flags, raise the date, or run Halo in a separate Worker. Without a terminal, it chooses
 * the flags if they suffice, and otherwise changes nothing, so that `init` refuses the date. It never raises the date
 * unasked, because that changes how the user's own code runs.
 */
export async function chooseForDate(
  questions: Questions,
  config: Config,
  environment: string | undefined,
  hasTestPool: boolean,
): Promise<DateChoice | "beside"> {
  const remedies = dateRemedies(config, environment);
  if (remedies === undefined || (remedies.flags === undefined && !questions.canAsk)) return NO_CHANGE;
  const { text, date } = remedies;
  const breaksTests = hasTestPool && flagsBreakTests(remedies);
  if (breaksTests && !questions.canAsk) throw usageError(`${TESTS_PROBLEM}: ${TESTS_ADVICE}`);
  const flags = breaksTests ? undefined : remedies.flags;
  const raise = `raise the date to ${DATE_MIN}. That turns on every change of the runtime up to then, so test your Worker.`;
  const beside = "give Halo a Worker of its own, which yours reaches through a service binding.";
  const keep = flags && `add ${flagsText(flags.names)}, and keep the date. Recommended, because it changes the least.`;
  // A date that is too early for flags has no RPC either, so it also rules out a binding to a separate Worker.
  const ways = {
    ...(keep && { flags: keep }),
    date: raise,
    ...(remedies.flags && { beside: breaksTests ? `${beside} Recommended, because it changes the least.` : beside }),
  };
  const names = Object.keys(ways);
  const lines = Object.entries(ways).map(([name, meaning]) => `  ${name.padEnd(6)}  ${meaning}\n`);
  questions.explain(`\nIn your Worker, ${breaksTests ? TESTS_PROBLEM : text}.\n${lines.join("")}`);
  const problemWith = (answer: string) =>
    names.includes(answer) ? undefined : `"${answer}" is not a choice: expected ${names.join(" or ")}`;
  const way = await questions.answer(
    undefined,
    "Choice",
    flags ? "flags" : breaksTests ? "beside" : "date",
    problemWith,
  );
  if (way === "beside") return way;
  if (way === "date" || flags === undefined) return { changes: date, notes: [RAISED_NOTE] };
  const note =
    `Your compatibility date stays, and the Worker gets ${flagsText(flags.names)}. ` +
    `Instead, you can raise the date to ${DATE_MIN}, or run Halo in a Worker of its own with --beside.`;
  return { changes: flags.changes, notes: [note] };
}
