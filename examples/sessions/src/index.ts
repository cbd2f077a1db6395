import { addressKey, Halo, HaloError } from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { csrf } from "hono/csrf";
import { HTTPException } from "hono/http-exception";
import { sha256 } from "hono/utils/crypto";
import { type Credentials, createUser, verifyUser } from "./accounts";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

interface Session {
  readonly userId: string;
  readonly name: string;
  readonly endsAt: number;
}

/**
 * A session ends after 30 minutes without a request, and after 12 hours at the
 * latest.
 */
const IDLE_MS = 30 * 60_000;
const LIFETIME_MS = 12 * 3_600_000;
const COOKIE = "__Host-session";
const COOKIE_OPTIONS = {
  path: "/",
  httpOnly: true,
  secure: true,
  sameSite: "Lax",
} as const;

const halo = new Halo({
  binding: embedded,
  consistency: "strong",
  deadlineMs: 4_000,
});
const sessions = halo.namespace("sessions");
const logins = halo.namespace("anon.logins");

/**
 * The key is a hash, so a backup or a listing of keys reveals no cookie. Any
 * forged cookie gives a valid key.
 */
const keyOf = async (id: string) => `session:${await sha256(id)}`;

async function startSession(
  c: Context,
  userId: string,
  name: string,
): Promise<void> {
  // Each sign-in gets a new ID, so a cookie that an attacker has planted never
  // becomes valid.
  await endSession(c);
  const id = btoa(
    String.fromCharCode(...crypto.getRandomValues(new Uint8Array(24))),
  );
  const session: Session = { userId, name, endsAt: Date.now() + LIFETIME_MS };
  await sessions.set(await keyOf(id), session, {
    slidingMs: IDLE_MS,
    tags: [`user:${userId}`],
  });
  setCookie(c, COOKIE, id, { ...COOKIE_OPTIONS, maxAge: LIFETIME_MS / 1_000 });
}

async function requireSession(c: Context): Promise<Session> {
  const id = getCookie(c, COOKIE);
  const session = id ? await sessions.get<Session>(await keyOf(id)) : undefined;
  if (session === undefined || session.endsAt <= Date.now())
    throw new HTTPException(401, { message: "Sign in." });
  return session;
}

async function endSession(c: Context): Promise<void> {
  const id = getCookie(c, COOKIE);
  if (id) await sessions.delete(await keyOf(id));
}

/**
 * Reads the name and the password, and counts the attempt against the address
 * and against the account.
 */
async function readCredentials(c: Context): Promise<Credentials> {
  const { name, password } = Object(await c.req.json().catch(() => null));
  if (
    typeof name !== "string" ||
    !/^[a-z0-9]{1,32}$/.test(name) ||
    typeof password !== "string" ||
    password.length < 8
  )
    throw new HTTPException(400, {
      message:
        "Expected a name of a-z and 0-9, " +
        "and a password of 8 or more characters.",
    });
  for (const counted of [
    `address:${addressKey(c.req.header("CF-Connecting-IP"))}`,
    `account:${name}`,
  ]) {
    const { allowed } = await logins.rateLimit(counted, {
      limit: 10,
      windowMs: 15 * 60_000,
    });
    if (!allowed)
      throw new HTTPException(429, { message: "Too many attempts." });
  }
  return { name, password };
}

const app = new Hono<{ Bindings: { DB: D1Database } }>();

app.use(csrf(), bodyLimit({ maxSize: 1_024 }));

app.post("/signup", async (c) => {
  const credentials = await readCredentials(c);
  const userId = await createUser(c.env.DB, credentials);
  if (userId === undefined) return c.text("That name is taken.", 409);
  await startSession(c, userId, credentials.name);
  return c.body(null, 204);
});

app.post("/login", async (c) => {
  const credentials = await readCredentials(c);
  const userId = await verifyUser(c.env.DB, credentials);
  if (userId === undefined) return c.text("Wrong name or password.", 401);
  await startSession(c, userId, credentials.name);
  return c.body(null, 204);
});

app.get("/me", async (c) => {
  const { name } = await requireSession(c);
  return c.json({ name }, 200, { "Cache-Control": "no-store" });
});

app.post("/logout", async (c) => {
  // The cookie is removed only after Halo has confirmed the delete, so the user
  // can repeat a failed sign-out.
  await endSession(c);
  deleteCookie(c, COOKIE, COOKIE_OPTIONS);
  return c.body(null, 204);
});

app.post("/logout-everywhere", async (c) => {
  const { userId } = await requireSession(c);
  await sessions.purge({ tags: [`user:${userId}`] });
  deleteCookie(c, COOKIE, COOKIE_OPTIONS);
  return c.body(null, 204);
});

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  console.error(error);
  // An outage must not look like a missing session, or every user would be sent
  // to the sign-in page.
  if (error instanceof HaloError)
    return c.text("Try again shortly.", 503, { "Retry-After": "5" });
  return c.text("Internal error.", 500);
});

export default { fetch: app.fetch, scheduled };
