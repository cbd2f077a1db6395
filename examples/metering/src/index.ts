import {
  Halo,
  HaloCounterError,
  HaloError,
  HaloFullError,
  json,
} from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { Hono } from "hono";
import { bearerAuth } from "hono/bearer-auth";
import { HTTPException } from "hono/http-exception";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

// The units that each plan allows in a month.
const PLANS = new Map([
  ["free", 100],
  ["pro", 1_000_000],
]);
const HOUR_MS = 3_600_000;
// Halo remembers an event for 24 hours. An older one could count twice.
const AGE_MS_MAX = 23 * HOUR_MS;
// How far the sender's clock may be ahead.
const AHEAD_MS_MAX = HOUR_MS / 2;
const ID = /^[\w-]{1,40}$/;

const halo = new Halo({ binding: embedded, deadlineMs: 4_000 });
const usageOf = (tenant: string) => halo.namespace(`tenant-${tenant}`);
/** Returns the month in UTC, such as "2027-01". */
const monthOf = (ms: number) => new Date(ms).toISOString().slice(0, 7);

type App = { Bindings: { ADMIN_TOKEN: string } };
const app = new Hono<App>();

app.use((c, next) => bearerAuth<App>({ token: c.env.ADMIN_TOKEN })(c, next));

app.post("/tenants/:tenant{[a-z0-9]{1,40}}/events", async (c) => {
  const { id, at, plan, units } = Object(await c.req.json().catch(() => null));
  const isValid =
    typeof id === "string" &&
    ID.test(id) &&
    PLANS.has(plan) &&
    [at, units].every((number) => Number.isSafeInteger(number) && number > 0) &&
    at <= Date.now() + AHEAD_MS_MAX;
  if (!isValid) return c.text("Expected id, at, plan and units.", 400);
  // Names a restore, if that has undone the event.
  const replay = c.req.query("replay");
  if (replay !== undefined && !ID.test(replay))
    return c.text("Expected the name of a restore.", 400);
  if (replay === undefined && at < Date.now() - AGE_MS_MAX)
    return c.text("The event is too old.", 410);

  // The month and the limit come from the event, so that each delivery makes
  // the same call. A replayed event has already passed its limit.
  const used = await usageOf(c.req.param("tenant")).increment(
    `usage:${monthOf(at)}`,
    units,
    replay === undefined
      ? { idempotencyKey: id, max: PLANS.get(plan) }
      : { idempotencyKey: `${replay}:${id}` },
  );
  return c.json({ used });
});

app.get("/tenants/:tenant{[a-z0-9]{1,40}}/usage", async (c) => {
  // The further hour lets the last accepted events reach their counter.
  const firstOpen = monthOf(Date.now() - AGE_MS_MAX - HOUR_MS);
  const counters = usageOf(c.req.param("tenant")).scan({
    prefix: "usage:",
    values: json<number>(),
  });
  const report = [];
  for await (const { key, value: used } of counters) {
    const month = key.slice("usage:".length);
    report.push({ month, used, isFinal: month < firstOpen });
  }
  return c.json(report);
});

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  if (error instanceof HaloCounterError)
    return c.text("The plan does not allow this event.", 402);
  if (error instanceof HaloError && error.slug === "idempotency-conflict")
    return c.text("This ID belongs to another event.", 422);
  console.error(error);
  if (error instanceof HaloFullError)
    return c.text("No space. Send the event again later.", 507);
  // The event may have been counted. A repeated request counts it only once.
  if (error instanceof HaloError)
    return c.text("Repeat the same request.", 503, { "Retry-After": "5" });
  return c.text("Internal error.", 500);
});

export default { fetch: app.fetch, scheduled };
