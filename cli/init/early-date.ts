// The question of `halo-cache init` for a Worker whose compatibility date is too early for Halo.

import type { Change, Config } from "../project/change.ts";
import type { Questions } from "./answers.ts";
import { DATE_MIN, dateRemedies, flagsText } from "./compatibility.ts";

export interface DateChoice {
  readonly changes: readonly Change[];
  readonly notes: readonly string[];
}

const NO_CHANGE: DateChoice = { changes: [], notes: [] };
const FLAGS_PAGE = "https://developers.cloudflare.com/workers/configuration/compatibility-flags/";

/**
 * Offers the ways forward. Without a terminal, it chooses the flags if they suffice. It never raises the date unasked,
 * because that changes how the user's own code runs: `init` then refuses the date.
 */
export async function chooseForDate(
  questions: Questions,
  config: Config,
  environment: string | undefined,
): Promise<DateChoice | "beside"> {
  const remedies = dateRemedies(config, environment);
  if (remedies === undefined || (remedies.flags === undefined && !questions.canAsk)) return NO_CHANGE;
  const { text, flags, date } = remedies;
  const raise = `raise the date to ${DATE_MIN}. That turns on every change of the runtime up to then, so test your Worker.`;
  // A date that is too early for flags has no RPC either, so it also rules out a binding to a separate Worker.
  const ways: Readonly<Record<string, string>> = flags
    ? {
        flags: `add ${flagsText(flags.names)}, and keep the date. Recommended, because it changes the least.`,
        date: raise,
        beside: "give Halo a Worker of its own, which yours reaches through a service binding.",
      }
    : { date: raise };
  const names = Object.keys(ways);
  const lines = Object.entries(ways).map(([name, meaning]) => `  ${name.padEnd(6)}  ${meaning}\n`);
  questions.explain(`\nIn your Worker, ${text}.\n${lines.join("")}`);
  const problemWith = (answer: string) =>
    names.includes(answer) ? undefined : `"${answer}" is not a choice: expected ${names.join(" or ")}`;
  const way = await questions.answer(undefined, "Choice", flags ? "flags" : "date", problemWith);
  if (way === "beside") return way;
  if (way === "date" || flags === undefined)
    return { changes: date, notes: [`The new compatibility date also applies to your own code: see ${FLAGS_PAGE}`] };
  const note =
    `Your compatibility date stays, and the Worker gets ${flagsText(flags.names)}. ` +
    `Instead, you can raise the date to ${DATE_MIN}, or run Halo in a Worker of its own with --beside.`;
  return { changes: flags.changes, notes: [note] };
}
