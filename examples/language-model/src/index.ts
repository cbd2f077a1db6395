import { Halo, HaloError } from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { Hono } from "hono";
import { bearerAuth } from "hono/bearer-auth";
import { bodyLimit } from "hono/body-limit";
import { HTTPException } from "hono/http-exception";
import { sha256 } from "hono/utils/crypto";
import { type Answer, readAnswer, requestBodyOf, tokensMaxOf } from "./model";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

interface Env {
  ADMIN_TOKEN: string;
  UPSTREAM_URL: string;
  UPSTREAM_KEY: string;
}

/** Each user may spend 10,000 tokens an hour. */
const BUDGET = { limit: 10_000, windowMs: 3_600_000 };
/** The reservation for the longest prompt must fit into the budget. */
const BODY_BYTES_MAX = 8_192;
const EVENTS = { "Content-Type": "text/event-stream" };

const halo = new Halo({ binding: embedded, namespace: "answers" });

const eventOf = (data: object) => `data: ${JSON.stringify(data)}\n\n`;

/** Throws a 429 unless the user's budget has these tokens. */
async function reserve(user: string, cost: number): Promise<void> {
  const result = await halo.rateLimit(
    `tokens:${user}`,
    { ...BUDGET, cost },
    { idempotencyKey: crypto.randomUUID() },
  );
  if (result.allowed) return;
  const headers = {
    "Retry-After": `${Math.ceil(result.retryAfterMs / 1_000)}`,
  };
  const res = new Response("You have used up your tokens.", { headers });
  throw new HTTPException(429, { res });
}

/** Returns the stored answer, or else asks the model at the user's expense. */
async function answerOf(
  env: Env,
  user: string,
  body: string,
  onText: (text: string) => void,
): Promise<Answer> {
  let unused = 0;
  const ask = async (signal: AbortSignal) => {
    const reserved = tokensMaxOf(body);
    await reserve(user, reserved);
    const response = await fetch(env.UPSTREAM_URL, {
      method: "POST",
      headers: {
        Authorization: `Bearer ${env.UPSTREAM_KEY}`,
        "Content-Type": "application/json",
      },
      body,
      signal,
    });
    if (!response.ok || response.body === null) {
      unused = reserved;
      throw new Error(`the model answered ${response.status}`);
    }
    const answer = await readAnswer(response.body, onText);
    unused = reserved - (answer.tokens ?? reserved);
    return answer;
  };
  try {
    return await halo.getOrSet(
      // The body includes the model and its settings, so a change of either
      // gives new keys.
      `${user}:${await sha256(body)}`,
      async ({ signal, skip }) => {
        const answer = await ask(signal);
        if (answer.end !== "stop") skip();
        return answer;
      },
      { ttlMs: 86_400_000, leaseMs: 60_000, onUnavailable: "throw" },
    );
  } finally {
    // A failed refund must not fail the answer, so it is only logged.
    if (unused > 0)
      await halo
        .rateLimit(`tokens:${user}`, {
          ...BUDGET,
          cost: unused,
          action: "refund",
        })
        .catch(console.error);
  }
}

type App = { Bindings: Env };
const app = new Hono<App>();

// Only your backend may call this Worker, because the caller names the user.
app.use((c, next) => bearerAuth<App>({ token: c.env.ADMIN_TOKEN })(c, next));
app.use(bodyLimit({ maxSize: BODY_BYTES_MAX }));

app.post("/ask/:user{[a-z0-9-]{1,64}}", async (c) => {
  const { prompt } = Object(await c.req.json().catch(() => null));
  if (typeof prompt !== "string") return c.text("Expected a prompt.", 400);

  const { readable, writable } = new TextEncoderStream();
  const writer = writable.getWriter();
  // Does not wait for the caller. Otherwise one that is slow or has left would
  // hold up the answer for all the others.
  const send = (data: object) =>
    void writer.write(eventOf(data)).catch(() => {});
  const firstText = Promise.withResolvers<undefined>();
  const answer = answerOf(
    c.env,
    c.req.param("user"),
    requestBodyOf(prompt),
    (text) => {
      send({ text });
      firstText.resolve(undefined);
    },
  );
  // Lets the answer and its refund finish if the caller leaves.
  c.executionCtx.waitUntil(answer.catch(() => {}));

  // Only the request that calls the model gets text before the whole answer.
  // A failure until then still becomes the response's status.
  const whole = await Promise.race([firstText.promise, answer]);
  if (whole !== undefined) {
    const events = eventOf({ text: whole.text }) + eventOf({ end: whole.end });
    return c.body(events, 200, EVENTS);
  }
  void answer
    .catch((error) => {
      console.error(error);
      return { end: "error" };
    })
    .then(({ end }) => {
      send({ end });
      writer.close().catch(() => {});
    });
  return c.body(readable, 200, EVENTS);
});

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  console.error(error);
  if (error instanceof HaloError)
    return c.text("Try again shortly.", 503, { "Retry-After": "5" });
  return c.text("The model is unavailable.", 502);
});

export default { fetch: app.fetch, scheduled };
