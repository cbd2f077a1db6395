// An observer that sees and changes everything in the Cache API can neither read nor forge an entry.

import { expect, test } from "vitest";
import { encryptedCache } from "../../../../worker/cache-api/encrypted-cache.ts";

const VALUE = new TextEncoder().encode("a private value");

function zone() {
  const bodies = new Map<string, Buffer<ArrayBuffer>>();
  const open = async (name: string) => ({
    match: async (url: string) => bodies.get(name + url) && new Response(bodies.get(name + url)),
    put: async (url: string, response: Response) =>
      void bodies.set(name + url, Buffer.from(await response.arrayBuffer())),
  });
  return { bodies, cacheOf: (secret = "a private secret") => encryptedCache(() => secret, open) };
}

test("only a holder of the secret learns the name or the value", async () => {
  const { bodies, cacheOf } = zone();
  await cacheOf().put("a private name", VALUE, 1_000);
  expect(await cacheOf().get("a private name")).toEqual(VALUE);
  expect(await cacheOf("another").get("a private name")).toBeUndefined();
  expect([...bodies].join()).not.toContain("private");
});

test("the same value has another body each time", async () => {
  const { bodies, cacheOf } = zone();
  await cacheOf().put("k", VALUE, 1_000);
  const before = new Map(bodies);
  await cacheOf().put("k", VALUE, 1_000);
  expect(bodies).not.toEqual(before);
});

test("a body that is changed, cut, or copied from another name or Worker is a miss", async () => {
  const { bodies, cacheOf } = zone();
  const cache = cacheOf();
  await cache.put("k", VALUE, 1_000);
  await cache.put("other", VALUE, 1_000);
  await cacheOf("another").put("k", VALUE, 1_000);
  const [url = ""] = bodies.keys();
  const [body = Buffer.of(), ...copied] = bodies.values();
  const changed = [...body.keys()].map((at) => body.with(at, body.readUint8(at) ^ 1));
  const cut = [...body.keys()].map((at) => body.subarray(0, at));
  for (const forged of [...copied, ...changed, ...cut]) {
    bodies.set(url, Buffer.from(forged));
    expect(await cache.get("k")).toBeUndefined();
  }
});
