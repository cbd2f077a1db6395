// The warnings of docs/use/responses.md about the order of middleware: each mistake, and its cure.

import { Hono as Hono5, type MiddlewareHandler } from "hono";
import { secureHeaders as secureHeaders5 } from "hono/secure-headers";
import { Hono as Hono4 } from "hono-4";
import { secureHeaders as secureHeaders4 } from "hono-4/secure-headers";
import { describe, expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { stopDate } from "./site.ts";

stopDate();

const HONO_5 = { version: 5, Hono: Hono5, secureHeaders: secureHeaders5 };
const HONO_4 = { version: 4, Hono: Hono4, secureHeaders: secureHeaders4 } as unknown as typeof HONO_5;

const newCache = (): MiddlewareHandler => cache({ halo: createTestHalo(), ttlMs: 60_000, ignoreHeaders: ["Cookie"] });

describe.for([HONO_4, HONO_5])("Hono $version", ({ Hono, secureHeaders }) => {
  /** Returns a function that requests a page which prints a variable of the context. */
  function pageWith(variable: string, ...middleware: readonly MiddlewareHandler[]) {
    const app = new Hono<{ Variables: Record<string, string | undefined> }>();
    for (const each of middleware) app.use(each);
    app.get("/", (c) => c.text(c.get(variable) ?? "none"));
    return async (headers: Record<string, string> = {}) => {
      const response = await app.request("/", { headers });
      return {
        text: await response.text(),
        isHit: response.headers.get("cache-status")?.includes("hit") === true,
        policy: response.headers.get("content-security-policy"),
      };
    };
  }

  const findUser: MiddlewareHandler = async (c, next) => {
    c.set("user", c.req.header("Cookie") === "session=1" ? "ada" : undefined);
    await next();
  };

  test("with ignored cookies, a guest does not get the user that an earlier middleware has found", async () => {
    const visit = pageWith("user", findUser, newCache());
    await visit({ Cookie: "session=1" });
    expect(await visit()).toMatchObject({ text: "none", isHit: false });
    expect(await visit({ Cookie: "session=1" })).toMatchObject({ text: "ada", isHit: true });
  });

  test("a cache that runs only for guests shares no user's page", async () => {
    const forGuests = newCache();
    const visit = pageWith("user", findUser, (c, next) => (c.get("user") === undefined ? forGuests(c, next) : next()));
    await visit({ Cookie: "session=1" });
    expect(await visit({ Cookie: "theme=dark" })).toMatchObject({ text: "none", isHit: false });
    expect(await visit()).toMatchObject({ text: "none", isHit: true });
    expect(await visit({ Cookie: "session=1" })).toMatchObject({ text: "ada", isHit: false });
  });

  test.each(["Cache-Tag", "Surrogate-Key"])("the %s of an earlier middleware reaches no visitor", async (name) => {
    const app = new Hono().use(async (c, next) => {
      c.header(name, "customer-7");
      await next();
    });
    app.use(newCache()).get("/", (c) => c.text("page"));
    const [miss, hit] = [await app.request("/"), await app.request("/")];
    expect(hit.headers.get("cache-status")).toContain("hit");
    expect([miss.headers.get(name), hit.headers.get(name)]).toEqual([null, null]);
  });

  test("a policy without a nonce is the same on a hit", async () => {
    const visit = pageWith("user", secureHeaders({ contentSecurityPolicy: { scriptSrc: ["'self'"] } }), newCache());
    await visit();
    expect(await visit()).toMatchObject({ isHit: true, policy: "script-src 'self'" });
  });

  test("a revoked key still gets its page, unless authentication comes before the cache", async () => {
    let isRevoked = false;
    const authenticate: MiddlewareHandler = async (c, next) => (isRevoked ? c.text("refused", 401) : await next());
    const visits = [pageWith("user", newCache(), authenticate), pageWith("user", authenticate, newCache())];
    const texts = () => Promise.all(visits.map(async (visit) => (await visit({ "X-Api-Key": "1" })).text));
    expect(await texts()).toEqual(["none", "none"]);
    isRevoked = true;
    expect(await texts()).toEqual(["none", "refused"]);
  });
});
