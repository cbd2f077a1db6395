import { Halo, HaloError } from "halo-cache";
import { cache } from "halo-cache/hono";
import { embedded, scheduled } from "halo-cache/worker";
import { Hono } from "hono";
import { bearerAuth } from "hono/bearer-auth";
import { html } from "hono/html";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

interface Product {
  readonly id: string;
  readonly cents: number;
}

const halo = new Halo({
  binding: embedded,
  namespace: "pages",
  consistency: "strong",
  deadlineMs: 4_000,
});

const PUBLIC_PAGE = {
  halo,
  // The lifetime limits the harm of a purge that was forgotten or has failed.
  ttlMs: 3_600_000,
  // These pages are the same for all visitors. The handlers do not see what is
  // ignored here.
  ignoreHeaders: ["Cookie", "Accept", "Accept-Language"],
  ignoreParams: ["*"],
};

const label = ({ id, cents }: Product) => `${id}: $${(cents / 100).toFixed(2)}`;

type App = { Bindings: { DB: D1Database; ADMIN_TOKEN: string } };
const app = new Hono<App>();

app.get("/", cache({ ...PUBLIC_PAGE, tags: ["product-list"] }), async (c) => {
  const { results } = await c.env.DB.prepare(
    "SELECT id, cents FROM products ORDER BY id LIMIT 100",
  ).all<Product>();
  return c.html(
    html`<ul>${results.map((row) => html`<li>${label(row)}</li>`)}</ul>`,
  );
});

app.get(
  "/products/:id{[a-z0-9-]{1,64}}",
  // A 404 has the tag too, so creating the product removes it.
  cache({ ...PUBLIC_PAGE, tags: (c) => [`product:${c.req.param("id")}`] }),
  async (c) => {
    const query = c.env.DB.prepare(
      "SELECT id, cents FROM products WHERE id = ?",
    ).bind(c.req.param("id"));
    const product = await query.first<Product>();
    return product === null
      ? c.text("No such product.", 404)
      : c.html(html`<h1>${label(product)}</h1>`);
  },
);

app.use("/admin/*", (c, next) =>
  bearerAuth<App>({ token: c.env.ADMIN_TOKEN })(c, next),
);

app.put("/admin/products/:id{[a-z0-9-]{1,64}}", async (c) => {
  const id = c.req.param("id");
  const { cents } = Object(await c.req.json().catch(() => null));
  if (!Number.isSafeInteger(cents) || cents < 0)
    return c.text("Expected a whole number of cents.", 400);
  // The write comes first. In the other order, a visitor could cache the old
  // price after the purge.
  await c.env.DB.prepare(
    "INSERT OR REPLACE INTO products (id, cents) VALUES (?, ?)",
  )
    .bind(id, cents)
    .run();
  try {
    await halo.purge({ tags: [`product:${id}`, "product-list"] });
  } catch (error) {
    if (!(error instanceof HaloError)) throw error;
    console.error(error);
    return c.text("Saved, but not purged. Repeat the request.", 503, {
      "Retry-After": "5",
    });
  }
  return c.body(null, 204);
});

export default { fetch: app.fetch, scheduled };
