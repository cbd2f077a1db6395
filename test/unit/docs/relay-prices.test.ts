// The prices of relays in the guides follow from the list prices and from the relays' constants.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import PRICES from "../../../common/list-prices.json" with { type: "json" };
import { TOGETHER_BYTES_MAX } from "../../../durable/shard/reads/batched-reads.ts";
import { RELAY_CALLS_PER_SECOND, turnMsOf } from "../../../worker/shards/relay/width.ts";
import { RELAYS, RELAYS_MAX } from "../../../worker/shards/relay-protocol.ts";

const MILLION_SECONDS_PER_DAY = 86_400 / 1_000_000;
const AWAKE_PER_DAY = MILLION_SECONDS_PER_DAY * PRICES.objectGb * PRICES.objectMillionGbSeconds;

const dollars = (amount: number) => `$${amount.toFixed(2)}`;
const whole = (amount: number) => Math.round(amount).toLocaleString("en-US");
const callsPerDay = (perSecond: number) => MILLION_SECONDS_PER_DAY * perSecond * PRICES.objectMillionRequests;
const turnsPerSecond = (width: number) => 1_000 / turnMsOf(width, 1);
const awake = (relays: number) => dollars(relays * AWAKE_PER_DAY);

/** The row of a region that reads one crowded shard at this rate for 30 days. */
function month(perSecond: number): string {
  const width = Math.min(RELAYS_MAX, RELAYS * Math.ceil(perSecond / RELAY_CALLS_PER_SECOND / RELAYS));
  const items = [width * AWAKE_PER_DAY, callsPerDay(width * turnsPerSecond(width)), callsPerDay(perSecond)];
  const cells = [...items, items.reduce((sum, item) => sum + item)].map((perDay) => `$${whole(30 * perDay)}`);
  return `| ${[whole(perSecond), width, ...cells].join(" | ")} |`;
}

test.for([
  ["reference/cost.md", month(500)],
  ["reference/cost.md", month(5_000)],
  ["reference/cost.md", month(50_000)],
  ["reference/cost.md", `has ${RELAYS} to ${RELAYS_MAX} of them`],
  ["reference/cost.md", `${RELAYS} at a time, so that each gets at most about ${RELAY_CALLS_PER_SECOND} calls`],
  ["reference/cost.md", `instead of the calls to replicas|${dollars(PRICES.objectMillionRequests)} per million`],
  ["reference/cost.md", `At most ${turnsPerSecond(RELAYS)} a second for each shard`],
  ["reference/cost.md", `${dollars(callsPerDay(turnsPerSecond(RELAYS)))} a day for each relay`],
  ["reference/cost.md", `${awake(1)} a day, or ${awake(RELAYS)} to ${awake(RELAYS_MAX)} for a region`],
  ["reference/cost.md", `locked or above ${TOGETHER_BYTES_MAX / 1_024} KiB`],
  ["understand/architecture.md", `uses ${RELAYS} to ${RELAYS_MAX} of them`],
])("docs/%s says: %s", ([page, words]) => {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8");
  expect(text.replaceAll("\n", " ")).toContain(words);
});
