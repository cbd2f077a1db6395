// The TypeScript of README.md and docs/use/client.md, compiled here and run by docs.test.ts. Each block stands between
// its braces as it stands there, without its imports.

import { Halo, type HaloBinding, json, op, text } from "../../../client/index.ts";

interface User {
  readonly name: string;
}

interface Rates {
  readonly isPreliminary: boolean;
  readonly validSeconds: number;
  readonly day: string;
}

export interface Surroundings {
  readonly url: string;
  readonly token: string;
  readonly env: { readonly HALO: HaloBinding };
  readonly request: { readonly cf?: object | undefined };
  readonly ctx: {
    readonly exports: { readonly HaloEntrypoint: HaloBinding };
    waitUntil(promise: Promise<unknown>): void;
  };
  readonly console: { log(...parts: readonly unknown[]): void };
  readonly halo: Halo;
  render(name: string, signal?: AbortSignal): Promise<string>;
  writeReport(token: number, signal: AbortSignal): Promise<void>;
  loadRates(signal: AbortSignal): Promise<Rates>;
  parseUser(found: unknown): User;
}

export const snippets: readonly ((given: Surroundings) => Promise<unknown>)[] = [
  async ({ url, token, render }) => {
    const halo = new Halo({ url, token });
    await halo.set("user:7", { name: "Ada" }, { ttlSeconds: 60 });
    const user = await halo.get<{ name: string }>("user:7"); // sees the write, from anywhere
    const page = await halo.getOrSet("page:home", () => render("home"), { ttlSeconds: 60 });
    return [user, page];
  },
  async ({ ctx, request, url, token }) => {
    const inWorker = new Halo({ binding: ctx.exports.HaloEntrypoint, cf: request.cf }); // or a service binding: env.HALO
    const elsewhere = new Halo({ url, token, ttlSeconds: 60, consistency: "eventual" });
    return [inWorker, elsewhere];
  },
  async ({ halo }) => {
    await halo.set("user:7", { name: "Ada" }, { ttlSeconds: 60, tags: ["users"], metadata: "imported" });
    const entry = await halo.get<User>("user:7");
    entry?.value.name; // a string; also version, ageSeconds, lifetimeSeconds, isStale, tags, metadata, consistency
    const known = await halo.head("user:7");
    const existed = known !== undefined && (await halo.delete("user:7", { ifVersion: known.version }));
    await halo.touch("page", { ttlSeconds: 60 }); // a new lifetime; without options, the value never expires
    return [entry, known, existed];
  },
  async ({ halo, parseUser }) => {
    await halo.set("page", "<h1>Hello</h1>", text, { ttlSeconds: 60 });
    const html = await halo.get("page", text);
    const user = await halo.get("user:7", json(parseUser));
    return [html, user];
  },
  async ({ console, halo }) => {
    const { value: visits } = await halo.increment("visits", 1, { ttlSeconds: 3_600 }); // a bigint, exact to 64 bits
    await halo.incrementFloat("balance", 0.5);
    await halo.append("journal", "one more line\n");
    const before = await halo.getAndSet("state", "running");
    const taken = await halo.getAndDelete<string>("state");
    const swapped = await halo.compareAndSet("config", undefined, "first"); // undefined: only if there is no value
    if (!swapped.stored) console.log(`another client was first, with version ${swapped.version}`);
    return [visits, before, taken, swapped];
  },
  async ({ halo }) => {
    await halo.setStream("report.pdf", new Blob(["…"], { type: "application/pdf" }), { ttlSeconds: 600 });
    const part = await halo.getStream("report.pdf", { range: { start: 0, end: 1 } });
    await new Response(part?.value).bytes();
    return [part];
  },
  async ({ ctx, halo, render }) => {
    const page = await halo.getOrSet("page:home", ({ signal }) => render("home", signal), {
      ttlSeconds: 60,
      staleWhileRevalidateSeconds: 600,
      staleIfErrorSeconds: 86_400,
      waitUntil: (refresh) => ctx.waitUntil(refresh),
    });
    page.value; // and page.source: "cache", "stale", "loaded" or "unstored"
    return [page];
  },
  async ({ halo, loadRates }) => {
    const rates = await halo.getOrSet("rates", async ({ signal, setOptions, skip }) => {
      const loaded = await loadRates(signal);
      if (loaded.isPreliminary) skip();
      else setOptions({ ttlSeconds: loaded.validSeconds, tags: [`rates:${loaded.day}`] });
      return loaded;
    });
    return [rates];
  },
  async ({ console, halo }) => {
    const users = await halo.getMany<User>(["user:1", "user:2"]); // (Entry<User> | undefined)[]
    await halo.setMany([["user:1", { name: "Ada" }]], { ttlSeconds: 60 });
    const [count, greeting] = await halo.batch([op.increment("visits"), op.get<string>("greeting")]);
    if (count.ok && greeting.ok) console.log(count.value.value, greeting.value?.value);

    for await (const { key, value } of halo.scan({ prefix: "user:", values: json<User>() }))
      console.log(key, value?.name);
    const { items, cursor } = await halo.scanPage({ prefix: "user:", pageSize: 100 }); // pass the cursor to continue
    await halo.count({ prefix: "user:" });
    await halo.purge({ tags: ["users"], soft: true });
    return [users, count, greeting, items, cursor];
  },
  async ({ halo }) => {
    await halo.setMany(Object.entries({ "account:1": 10, "account:2": 0 }));
    await halo.transaction(async (tx) => {
      const [from, to] = await tx.getMany(["account:1", "account:2"], json);
      if (from.value < 10) return tx.abort();
      tx.set("account:1", from.value - 10, json);
      tx.set("account:2", to.value + 10, json);
    });
    return [];
  },
  async ({ console, halo }) => {
    const moved = await halo.transaction({
      compare: [{ key: "{order:7}state", ifVersion: 3 }],
      onSuccess: [op.set("{order:7}state", "paid"), op.increment("{order:7}payments")],
      onFailure: [op.get("{order:7}state")],
    });
    console.log(moved.succeeded ? moved.results[1].value : moved.results[0]?.value);
    return [moved];
  },
  async ({ halo, writeReport }) => {
    await halo.withLock("nightly-report", async ({ token, signal }) => await writeReport(token, signal), {
      ttlMs: 10_000,
      waitMs: 2_000,
    });
    const lease = await halo.lock("migration").acquire();
    await lease.renew();
    await lease.release();
    const { allowed, retryAfterMs } = await halo.rateLimit("ip:192.0.2.7", {
      limit: 100,
      windowMs: 60_000,
      algorithm: "sliding_window",
    });
    return [lease, allowed, retryAfterMs];
  },
  async ({ halo }) => {
    await halo.get("flag", { consistency: { boundedMs: 5_000 } }); // or "strong", "session", "eventual"
    const session = halo.session(); // or halo.session(bookmark), to continue an earlier session
    await session.set("theme", "dark");
    await session.get("theme"); // sees it, whichever replica answers
    session.bookmark; // keep it in a cookie, for example
    const tenant = halo.namespace("tenant-7");
    await tenant.get("theme");
    return [session, tenant];
  },
];
