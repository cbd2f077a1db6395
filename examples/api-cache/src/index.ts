import { Halo } from "halo-cache";
import { embedded, scheduled } from "halo-cache/worker";
import { Hono } from "hono";

export {
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

type Rates = Record<string, number>;

/**
 * A fixed list, so that visitors cannot create keys or upstream requests at
 * will.
 */
const CURRENCIES = ["EUR", "GBP", "JPY", "USD"];
/** Shorter than the fill lease of 10 s. */
const UPSTREAM_TIMEOUT_MS = 4_000;

const halo = new Halo({
  binding: embedded,
  namespace: "rates",
  consistency: "eventual",
});

/**
 * Throws unless the reply is usable, because Halo stores whatever a loader
 * returns.
 */
async function loadRates(
  upstream: string,
  base: string,
  signal: AbortSignal,
): Promise<Rates> {
  const url = new URL(upstream);
  url.searchParams.set("base", base);
  const response = await fetch(url, {
    signal: AbortSignal.any([signal, AbortSignal.timeout(UPSTREAM_TIMEOUT_MS)]),
  });
  if (!response.ok)
    throw new Error(`the upstream API answered ${response.status}`);
  const { rates } = Object(await response.json());
  const values = Object.values(rates ?? {});
  if (values.length === 0 || !values.every(Number.isFinite))
    throw new Error("the upstream API sent no rates");
  return rates;
}

const app = new Hono<{ Bindings: { UPSTREAM_URL: string } }>();

app.get("/rates/:base", async (c) => {
  const base = c.req.param("base");
  if (!CURRENCIES.includes(base))
    return c.text(`Expected one of ${CURRENCIES.join(", ")}.`, 404);
  const { value, source } = await halo.getOrSetEntry(
    // Change "v1" when you change the shape of the value.
    `v1:${base}`,
    ({ signal }) => loadRates(c.env.UPSTREAM_URL, base, signal),
    {
      ttlMs: 10 * 60_000,
      staleWhileRevalidateMs: 60 * 60_000,
      staleIfErrorMs: 24 * 60 * 60_000,
      waitUntil: (work) => c.executionCtx.waitUntil(work),
      onRefreshError: (error) => console.error(error),
    },
  );
  return c.json(value, 200, { "X-Cache": source });
});

app.onError((error, c) => {
  console.error(error);
  return c.text("The rates are unavailable.", 502);
});

export default { fetch: app.fetch, scheduled };
