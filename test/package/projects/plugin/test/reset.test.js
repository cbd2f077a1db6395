import { exports } from "cloudflare:workers";
import { Halo } from "halo-cache";
import { haloKV } from "halo-cache/kv";
import { embedded } from "halo-cache/worker";
import { expect, test } from "vitest";

const halo = new Halo({ binding: embedded });
const kv = haloKV(halo);

test.for(["first", "second", "third"])("the %s test starts empty, and reads its own writes", async (name) => {
  const read = () => kv.get("link", { cacheTtl: 60 });
  expect(await read()).toBe(null);
  await kv.put("link", name);
  expect([await read(), await read()]).toEqual([name, name]);

  expect(await (await exports.default.fetch("https://example.com/")).json()).toBe(1);
  expect(await halo.get("visits")).toBe(1);

  const isAllowed = async () => (await halo.rateLimit("ada", { limit: 1, windowMs: 3_600_000 })).allowed;
  expect([await isAllowed(), await isAllowed(), await isAllowed()]).toEqual([true, false, false]);
});
