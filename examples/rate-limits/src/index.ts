import {
  addressKey,
  Halo,
  type RateLimit,
  type RateLimitResult,
} from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { sha256 } from "hono/utils/crypto";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

const HOUR_MS = 3_600_000;
/**
 * An address may send a burst of 60 requests, and then one request a minute.
 */
const PER_ADDRESS: RateLimit = {
  limit: 60,
  windowMs: HOUR_MS,
  algorithm: "token_bucket",
};
/**
 * A mailbox gets three messages an hour, however many addresses ask for them.
 */
const PER_MAILBOX: RateLimit = {
  limit: 3,
  windowMs: HOUR_MS,
  algorithm: "sliding_window",
};

const halo = new Halo({ binding: embedded });
const requests = halo.namespace("anon.requests");
const resets = halo.namespace("anon.resets");

function refuse(
  c: Context,
  { retryAfterMs, error }: RateLimitResult & { allowed: false },
): Response {
  c.header("Retry-After", String(Math.ceil(retryAfterMs / 1_000)));
  // With an `error`, Halo could not count the request. The caller has then done
  // nothing wrong.
  return error === undefined
    ? c.text("Too many requests.", 429)
    : c.text("Try again shortly.", 503);
}

const app = new Hono();

// This limit keeps the API fair. If Halo is unavailable, the API stays open.
app.use(async (c, next) => {
  // Cloudflare sets CF-Connecting-IP. A caller can forge X-Forwarded-For.
  const address = addressKey(c.req.header("CF-Connecting-IP"));
  const result = await requests.rateLimit(address, PER_ADDRESS, {
    onUnavailable: "allow",
  });
  if (result.error === undefined) {
    c.header("X-RateLimit-Limit", String(PER_ADDRESS.limit));
    c.header("X-RateLimit-Remaining", String(result.remaining));
  }
  return result.allowed ? await next() : refuse(c, result);
});

app.get("/hello", (c) => c.text("Hello."));

// This limit prevents abuse. If Halo is unavailable, the route closes.
app.post("/password-reset", bodyLimit({ maxSize: 1_024 }), async (c) => {
  const { email } = Object(await c.req.json().catch(() => null));
  if (typeof email !== "string" || !email.includes("@"))
    return c.text("Expected an email address.", 400);
  // Different spellings share one limit. The hash keeps the mailbox out of
  // Halo's keys and logs.
  const mailbox = `mailbox:${await sha256(email.trim().toLowerCase())}`;
  const result = await resets.rateLimit(mailbox, PER_MAILBOX, {
    onUnavailable: "refuse",
  });
  if (!result.allowed) return refuse(c, result);
  // Send your message here.
  return c.text("Accepted.", 202);
});

export default { fetch: app.fetch, scheduled };
