import {
  Halo,
  HaloError,
  HaloLockHeldError,
  HaloLockLostError,
  type Held,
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

interface Bindings {
  readonly DB: D1Database;
  readonly UPSTREAM_URL: string;
  readonly ADMIN_TOKEN: string;
}

/**
 * If the holder dies, the lock is free again after this time. A living holder
 * keeps renewing it.
 */
const LEASE_MS = 30_000;
/** Without a timeout, a download that hangs would keep the lock. */
const UPSTREAM_TIMEOUT_MS = 60_000;

/**
 * Replaces the row, unless a later holder of the lock has written it. The check
 * and the write are one statement.
 */
const FENCED_WRITE = `
  INSERT INTO imports (name, body, token) VALUES ('rates', ?, ?)
  ON CONFLICT (name) DO UPDATE SET body = excluded.body, token = excluded.token
  WHERE excluded.token >= imports.token`;

/** Returns false if the database has refused the token. */
async function importRates(
  env: Bindings,
  { token, signal }: Held,
): Promise<boolean> {
  const response = await fetch(env.UPSTREAM_URL, {
    signal: AbortSignal.any([signal, AbortSignal.timeout(UPSTREAM_TIMEOUT_MS)]),
  });
  if (!response.ok)
    throw new Error(`the upstream API answered ${response.status}`);
  const body = JSON.stringify(await response.json());
  // The lock can be lost between this check and the write. Only the token
  // protects against that.
  signal.throwIfAborted();
  const { meta } = await env.DB.prepare(FENCED_WRITE).bind(body, token).run();
  return meta.changes > 0;
}

const LOST = "This import lost its lock.";
type App = { Bindings: Bindings };
const app = new Hono<App>();

app.get("/rates", async (c) => {
  const body = await c.env.DB.prepare(
    "SELECT body FROM imports WHERE name = 'rates'",
  ).first<string>("body");
  return body === null
    ? c.text("Nothing is imported yet.", 404)
    : c.json(JSON.parse(body));
});

app.use("/admin/*", (c, next) =>
  bearerAuth<App>({ token: c.env.ADMIN_TOKEN })(c, next),
);

app.post("/admin/import", async (c) => {
  const halo = new Halo({ binding: embedded, namespace: "jobs" });
  const isWritten = await halo.withLock(
    "import-rates",
    (held) => importRates(c.env, held),
    { ttlMs: LEASE_MS },
  );
  return isWritten ? c.text("Imported.") : c.text(LOST, 409);
});

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  if (error instanceof HaloLockHeldError)
    return c.text("Another import is running.", 409);
  console.error(error);
  if (error instanceof HaloLockLostError) return c.text(LOST, 409);
  if (error instanceof HaloError)
    return c.text("Try again shortly.", 503, { "Retry-After": "5" });
  return c.text("Internal error.", 500);
});

export default { fetch: app.fetch, scheduled };
