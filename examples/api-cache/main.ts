// Calls the Worker in this folder, and plays an upstream API that is slow and
// sometimes down.

import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../tools/local/until.ts";
import { connect } from "../support/connect.ts";
import {
  atOnce,
  print,
  type Reply,
  send,
  show,
  showStatuses,
  startOutage,
  startUpstream,
} from "../support/demo.ts";

const UPSTREAM_DELAY_MS = 200;
let asked = 0;
let rate = 1.08;
let isDown = false;

const upstream = await startUpstream(async (_, response) => {
  asked += 1;
  await sleep(UPSTREAM_DELAY_MS);
  response
    .writeHead(isDown ? 503 : 200)
    .end(JSON.stringify({ rates: { USD: rate } }));
});

const rates = () => send("GET /rates/EUR");

/**
 * Repeats the request until `source` answers it with the expected rate. An
 * `eventual` read may return the previous state for a moment.
 */
function untilFrom(source: string, expected = rate): Promise<Reply> {
  const isExpected = ({ headers, body }: Reply) =>
    headers["x-cache"] === source && body.includes(`${expected}`);
  const attempt = () =>
    rates().then((reply) => (isExpected(reply) ? reply : undefined));
  return until(`${expected} from "${source}"`, attempt, {
    timeoutMs: 30_000,
    everyMs: 100,
  });
}

/**
 * A soft purge makes the value stale at once, as the end of its ten minutes
 * would.
 */
const makeStale = () =>
  connect("rates").purge({ keys: ["v1:EUR"], soft: true });

showStatuses("10 requests at once to an empty cache", await atOnce(10, rates));
print("Requests to the upstream API", asked);
show("The next request", await untilFrom("cache"));

rate = 1.09;
await makeStale();
show(
  "The value is stale, and the rate has changed",
  await untilFrom("stale", 1.08),
);
show("After the refresh in the background", await untilFrom("cache"));
print("Requests to the upstream API", asked);

isDown = true;
await makeStale();
show("The upstream API is down", await untilFrom("stale"));
show("A currency that was never cached", await send("GET /rates/JPY"));

isDown = false;
await startOutage();
show("GET /rates/GBP", await send("GET /rates/GBP"));
upstream.stop();
