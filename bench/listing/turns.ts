// The longest turn of a scan, on one replica in this process.

import { SCAN_LIMIT_MAX } from "../../common/keys/limits.ts";
import { median } from "../harness/statistics.ts";
import { type Finding, found } from "../harness/targets.ts";
import { SingleReplica } from "../storage/single-replica.ts";

const KEYS = 50_000;
/** The number of pages that are timed. Taking their median leaves out compilation and garbage collections. */
const PAGES = 7;

export async function longestTurn(): Promise<Finding> {
  const single = new SingleReplica();
  await single.load(0, KEYS);
  await single.rest();
  const longest = new Map<string, number>();
  const measure = async (name: string, what: "keys" | "values" | "count") => {
    const times: number[] = [];
    for (let page = 0; page < PAGES; page++) {
      times.push(Math.max(...(await single.scan({ namespace: "", prefix: "", limit: SCAN_LIMIT_MAX, what }))));
    }
    longest.set(name, median(times));
  };
  for (const what of ["keys", "values", "count"] as const) await measure(what, what);
  await single.purge();
  await measure("purged keys", "keys");
  const note = Array.from(longest, ([name, ms]) => `${name} ${ms.toFixed(1)} ms`).join(", ");
  return found(Math.max(...longest.values()), note);
}
