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

const halo = new Halo({
  binding: (env as { HALO: HaloBinding }).HALO,
  namespace: "example-login",
});
const storage = haloStorage(halo);

/**
 * Without a `database`, Better Auth keeps the users in memory. In your Worker,
 * pass D1 or another database.
 */
function createAuth(baseURL: string) {
  return betterAuth({
    baseURL,
    // In your Worker, use a secret: `npx wrangler secret put
    // BETTER_AUTH_SECRET`.
    secret: "only-for-this-example-0123456789-abcdefghij",
    emailAndPassword: { enabled: true },
    secondaryStorage: storage,
    rateLimit: { enabled: true, customStorage: storage },
    advanced: { ipAddress: { ipAddressHeaders: ["cf-connecting-ip"] } },
  });
}

let auth: ReturnType<typeof createAuth> | undefined;

function authOf(request: Request) {
  auth ??= createAuth(new URL(request.url).origin);
  return auth;
}

const app = new Hono<Api>();

app.on(["GET", "POST"], "/api/auth/*", (c) =>
  authOf(c.req.raw).handler(c.req.raw),
);
app.use(async (c, next) => {
  const session = await authOf(c.req.raw).api.getSession({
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
