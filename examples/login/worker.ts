// A login with Better Auth, whose sessions are in Halo, and an API that allows
// each user three requests a minute.

import { env } from "cloudflare:workers";
import { betterAuth } from "better-auth/minimal";
import { Halo, type HaloBinding } from "halo-cache";
import { haloStorage } from "halo-cache/better-auth";
import { HaloStore } from "halo-cache/hono-rate-limiter";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";

interface Api {
  Variables: { user: { readonly id: string; readonly name: string } };
}

const { HALO, BETTER_AUTH_URL, BETTER_AUTH_SECRET } = env as {
  HALO: HaloBinding;
  BETTER_AUTH_URL: string;
  BETTER_AUTH_SECRET: string;
};
const halo = new Halo({ binding: HALO, namespace: "example-login" });
const storage = haloStorage(halo);

/**
 * Without a `database`, Better Auth keeps the users in memory. In your Worker,
 * pass D1 or another database.
 */
function createAuth() {
  return betterAuth({
    // Never take this from a request. All visitors share the instance, so one
    // request over plain HTTP would break their logins.
    baseURL: BETTER_AUTH_URL,
    secret: BETTER_AUTH_SECRET,
    emailAndPassword: { enabled: true },
    secondaryStorage: storage,
    rateLimit: { enabled: true, customStorage: storage },
    advanced: { ipAddress: { ipAddressHeaders: ["cf-connecting-ip"] } },
  });
}

let auth: ReturnType<typeof createAuth> | undefined;

function getAuth() {
  auth ??= createAuth();
  return auth;
}

const app = new Hono<Api>();

app.on(["GET", "POST"], "/api/auth/*", (c) => getAuth().handler(c.req.raw));
app.use(async (c, next) => {
  const session = await getAuth().api.getSession({
    headers: c.req.raw.headers,
  });
  if (session === null) return c.text("sign in first", 401);
  c.set("user", session.user);
  return await next();
});
app.use(
  rateLimiter<Api>({
    limit: 3,
    windowMs: 60_000,
    keyGenerator: (c) => c.var.user.id,
    store: new HaloStore(halo),
  }),
);
app.get("/hello", (c) => c.text(`Hello, ${c.var.user.name}`));

export default app;
