import { addressKey, Halo, HaloError } from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { type Context, Hono } from "hono";
import { bearerAuth } from "hono/bearer-auth";
import { bodyLimit } from "hono/body-limit";
import { getCookie, setCookie } from "hono/cookie";
import { csrf } from "hono/csrf";
import { HTTPException } from "hono/http-exception";
import { sha256 } from "hono/utils/crypto";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

type Shop = { Bindings: { DB: D1Database; ADMIN_TOKEN: string } };
/** Quantities by product. */
type Cart = Record<string, number>;

const HOUR_MS = 3_600_000;
const CART_MS = 7 * 24 * HOUR_MS;
const COOKIE = "__Host-cart";
/**
 * Each use extends a cart, so the cookie lasts for a year. Without `maxAge`, it
 * would end with the browser session.
 */
const COOKIE_OPTIONS = {
  path: "/",
  httpOnly: true,
  secure: true,
  sameSite: "Lax",
  maxAge: 365 * 86_400,
} as const;
const NO_CART = "Create a cart first.";

const halo = new Halo({
  binding: embedded,
  consistency: "strong",
  deadlineMs: 4_000,
});
const catalog = halo.namespace("catalog");
const carts = halo.namespace("anon.carts");

/**
 * Reads the copy of the catalog in the visitor's nearest home. Each home loads
 * its own from the database.
 */
function readCatalog(c: Context<Shop>) {
  const query = c.env.DB.prepare(
    "SELECT id, cents FROM products ORDER BY id LIMIT 1000",
  );
  return catalog
    .near(c.req.raw)
    .getOrSetEntry(
      "products",
      async () => (await query.all<{ id: string; cents: number }>()).results,
      {
        ttlMs: HOUR_MS,
        waitUntil: (work) => c.executionCtx.waitUntil(work),
      },
    );
}

/** The key is a hash, so a log or a listing of keys reveals no cookie. */
const keyOf = async (id: string) => `cart:${await sha256(id)}`;

/**
 * The cookie names the cart's home, so the cart is found from anywhere. The
 * visitor can forge both of its parts.
 */
async function locateCart(c: Context): Promise<{ home: Halo; key: string }> {
  const [, home, id] =
    /^([a-z-]{2,7})\.([0-9a-f-]{36})$/.exec(getCookie(c, COOKIE) ?? "") ?? [];
  if (home === undefined || id === undefined)
    throw new HTTPException(404, { message: NO_CART });
  return { home: carts.at(home), key: await keyOf(id) };
}

async function readWholeNumber(
  c: Context,
  field: string,
  max: number,
): Promise<number> {
  const value = Object(await c.req.json().catch(() => null))[field];
  if (Number.isInteger(value) && value >= 0 && value <= max) return value;
  throw new HTTPException(400, {
    message: `Expected "${field}" from 0 to ${max}.`,
  });
}

const app = new Hono<Shop>();

app.use(csrf(), bodyLimit({ maxSize: 1_024 }));

app.get("/products", async (c) => {
  const { value, source } = await readCatalog(c);
  return c.json(value, 200, { "X-Cache": source });
});

app.post("/cart", async (c) => {
  const near = carts.near(c.req.raw);
  // An address has one location, so a limit by address is exact in the nearest
  // home.
  const address = addressKey(c.req.header("CF-Connecting-IP"));
  const { allowed } = await near.rateLimit(address, {
    limit: 5,
    windowMs: HOUR_MS,
  });
  if (!allowed) return c.text("Too many carts.", 429);
  const id = crypto.randomUUID();
  await near.set(await keyOf(id), {}, { slidingMs: CART_MS });
  const home = await near.home();
  setCookie(c, COOKIE, `${home}.${id}`, COOKIE_OPTIONS);
  return c.json({ home }, 201);
});

app.get("/cart", async (c) => {
  const { home, key } = await locateCart(c);
  const cart = await home.get<Cart>(key);
  return cart === undefined
    ? c.text(NO_CART, 404)
    : c.json(cart, 200, { "Cache-Control": "no-store" });
});

app.put("/cart/:product", async (c) => {
  const { home, key } = await locateCart(c);
  const product = c.req.param("product");
  const quantity = await readWholeNumber(c, "quantity", 99);
  if (!(await readCatalog(c)).value.some(({ id }) => id === product))
    return c.text("No such product.", 404);
  // In a transaction, two browser tabs cannot overwrite each other's changes.
  const exists = await home.transaction(async (tx) => {
    const cart = await tx.get<Cart>(key);
    if (cart !== undefined)
      tx.set(key, { ...cart, [product]: quantity }, { slidingMs: CART_MS });
    return cart !== undefined;
  });
  return exists ? c.body(null, 204) : c.text(NO_CART, 404);
});

app.use("/admin/*", (c, next) =>
  bearerAuth<Shop>({ token: c.env.ADMIN_TOKEN })(c, next),
);

app.put("/admin/products/:id{[a-z0-9-]{1,64}}", async (c) => {
  const cents = await readWholeNumber(c, "cents", 100_000_000);
  const write = c.env.DB.prepare(
    "INSERT OR REPLACE INTO products (id, cents) VALUES (?, ?)",
  );
  await write.bind(c.req.param("id"), cents).run();
  // A purge reaches every home. `delete` would reach only the main home.
  await catalog.purge({ keys: ["products"] });
  return c.body(null, 204);
});

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  // The cookie names a home that this deployment does not have.
  if (error instanceof HaloError && error.slug === "unknown-home")
    return c.text(NO_CART, 404);
  console.error(error);
  if (error instanceof HaloError)
    return c.text("Repeat the request shortly.", 503, { "Retry-After": "5" });
  return c.text("Internal error.", 500);
});

export default { fetch: app.fetch, scheduled };
