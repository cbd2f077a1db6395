// The incidents in which the cache misses, returns an old value, or reaches a limit.

import { createHash } from "node:crypto";
import { Halo } from "../../../client/index.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import { KEY, type Scene, SECRET, sourceOf, TTL, type Work } from "./drill.ts";

const ONE_REPLICA = { HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const PRODUCTS = { tags: ["products"] };
const TOO_MANY_TAGS = Array.from({ length: 70 }, (_, at) => `product:${at}`);
const SCOPED_TOKEN = "halo_tenants_0123456789abcdef0123456789abcdef";

function page(headers: Record<string, string>): () => Promise<Response> {
  return async () => new Response(SECRET, { headers });
}

async function repeat(times: number, step: (at: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < times; at++) await step(at);
}

export const CACHE_SCENES = {
  "each load meets a purge": {
    run: (drill, { halo: editor, time }) =>
      repeat(6, async () => {
        const loaded = drill.load(300, { ...TTL, ...PRODUCTS });
        await time.pass(150);
        await editor.purge(PRODUCTS);
        await loaded;
      }),
  },
  "each load of a page meets a purge": {
    run: (drill, { halo: editor, time }) =>
      drill.visit(async (invocation) => {
        await invocation.waitFor(time.until(editor.purge(PRODUCTS)));
        return await page({ "Cache-Tag": "products" })();
      }),
  },
  "a purge follows each load": {
    run: (drill, { halo: editor }) =>
      repeat(6, async () => {
        await drill.load(100, { ...TTL, ...PRODUCTS });
        await editor.purge(PRODUCTS);
      }),
  },
  "the lifetime is in seconds by mistake": {
    run: (drill, { time }) => repeat(6, () => drill.load(100, { ttlMs: 60 }).then(() => time.pass(500))),
  },
  "a purge names the wrong namespace": {
    async run(drill, { halo: editor }) {
      await editor.namespace("shop").set(KEY, "old", { ...TTL, ...PRODUCTS });
      await drill.request(async (halo) => {
        await halo.namespace("shpo").purge(PRODUCTS);
        return `${await halo.namespace("shop").get(KEY)}`;
      });
    },
  },
  "a bound allows an old value": {
    async run(drill, { halo: editor, time }) {
      const read: Work = async (halo) => {
        const entry = await halo.getEntry(KEY, { consistency: { boundedMs: 30_000 } });
        return `${entry?.value}: ${entry?.consistency}, ${entry?.tier}`;
      };
      await editor.set(KEY, "old");
      await repeat(3, () => drill.request(read));
      await editor.set(KEY, "new");
      await time.pass(2_000);
      drill.begin();
      await drill.request(read);
    },
  },
  "a service binding has no waitUntil": {
    async run(drill, { time }) {
      const { edge } = drill.isolate();
      const load: Work = (_, invocation) => {
        const halo = new edge.worker.application.Halo({ binding: edge.entrypoint as never });
        const options = { ttlMs: 1_000, staleWhileRevalidateMs: 60_000 };
        return sourceOf(halo.getOrSetEntry(KEY, drill.origin(invocation, 800), options));
      };
      await repeat(3, () => drill.request(load).then(() => time.pass(2_000)));
    },
  },
  "a page sets a cookie": { run: (drill) => drill.visit(page({ "Set-Cookie": "a=b" })) },
  "a page varies by user agent": {
    run: (drill) => drill.visit(page({ Vary: "User-Agent" }), { headersOf: (at) => ({ "User-Agent": `agent/${at}` }) }),
  },
  "a page has too many tags": { run: (drill) => drill.visit(page({ "Cache-Tag": TOO_MANY_TAGS.join() })) },
  "a loader sets too many tags": {
    run: (drill) =>
      drill.request((halo) =>
        sourceOf(
          halo.getOrSetEntry(
            KEY,
            ({ setOptions }) => {
              setOptions({ tags: TOO_MANY_TAGS });
              return SECRET;
            },
            TTL,
          ),
        ),
      ),
  },
  "a value is too large": {
    variables: { HALO_NAMESPACES: '{"":{"maxValueBytes":1024}}' },
    run: (drill) => drill.request((halo) => sourceOf(halo.getOrSetEntry(KEY, () => SECRET.repeat(500), TTL))),
  },
  "the storage budget is full": {
    variables: { ...ONE_REPLICA, HALO_STORAGE_BYTES_MAX: "67108864" },
    run(drill) {
      const value = SECRET.repeat(150_000);
      const load = (key: string) => drill.request((halo) => sourceOf(halo.getOrSetEntry(key, () => value, TTL)));
      return repeat(80, (at) => load(`${SECRET}:${at}`));
    },
  },
  "a namespace's quota is full": {
    variables: { HALO_NAMESPACES: '{"pages":{"quotaBytesPerShard":1048576}}' },
    run(drill) {
      const value = SECRET.repeat(10_000);
      const load = (key: string) =>
        drill.request((halo) => sourceOf(halo.namespace("pages").getOrSetEntry(key, () => value, TTL)));
      return repeat(30, (at) => load(`${SECRET}:${at}`));
    },
  },
  "a scoped token has filled its namespaces": {
    variables: {
      ...ONE_REPLICA,
      HALO_TOKENS: JSON.stringify([
        { id: "tenants", sha256: createHash("sha256").update(SCOPED_TOKEN).digest("hex"), scopes: ["read", "write"] },
      ]),
    },
    async run(drill, { deployment, time }) {
      const tenants = new Halo({
        url: ORIGIN,
        token: SCOPED_TOKEN,
        fetch: (url, init) => deployment.fetch(url, init),
        onError: () => undefined,
      });
      const create = (number: number) => tenants.namespace(`tenant-${number}`).set(KEY, SECRET);
      await repeat(29, (round) => Promise.allSettled(Array.from({ length: 32 }, (_, at) => create(32 * round + at))));
      await time.pass(6_000);
      drill.begin();
      drill.results.push(await sourceOf(tenants.namespace("tenant-new").getOrSetEntry(KEY, () => SECRET, TTL)));
    },
  },
  "the subrequests are used up": {
    run: (drill) =>
      drill.request((halo, invocation) => {
        invocation.left.objectCalls = 0;
        return sourceOf(halo.getOrSetEntry(KEY, () => SECRET, TTL));
      }),
  },
  "the daily requests are used up": {
    variables: { HALO_PLAN: "free", HALO_SHARDS: "1" },
    async run(drill, { deployment }) {
      deployment.onCall = () => Promise.reject(new Error(PLATFORM_ERRORS.objectRequests));
      await drill.load(20);
      await drill.write();
    },
  },
} satisfies Record<string, Scene>;
