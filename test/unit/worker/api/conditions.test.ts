// Conditions of writes that only the HTTP API can send. test/unit/client/conditions.test.ts has those of the client.

import { expect, test } from "vitest";
import { text } from "../../../../client/index.ts";
import { utf8 } from "../../../../client/wire/codec.ts";
import { createTestHalo } from "../../../../testing/index.ts";

const JSON_TYPE = { "Content-Type": "application/json" };

test("race: a value of a batch is refused if its key was deleted after its fill lease was granted", async () => {
  const halo = createTestHalo();
  const lease = await halo.binding.request({
    method: "GET",
    path: "/v1/kv/k",
    headers: { "Halo-Fill": "lease=30000" },
  });
  const fillToken = Number(lease.headers["halo-fill-token"]);
  await halo.delete("k");
  const body = utf8(JSON.stringify({ operations: [{ op: "set", key: "k", value: { text: "old" }, fillToken }] }));
  const reply = await halo.binding.request({ method: "POST", path: "/v1/batch", headers: JSON_TYPE, body });
  expect(await new Response(reply.body).json()).toMatchObject({ results: [{ problem: "fill-refused" }] });
  expect(await halo.get("k", text)).toBeUndefined();
});

test.for(["keys", "prefixes"])("race: a late duplicate of a purge of %s leaves a later value alone", async (kind) => {
  const halo = createTestHalo();
  const [headers, body] = [{ ...JSON_TYPE, "Idempotency-Key": "once" }, JSON.stringify({ [kind]: ["k"] })];
  const purge = () => halo.binding.request({ method: "POST", path: "/v1/purge", headers, body: utf8(body) });
  await halo.set("k", "old");
  await purge();
  expect(await halo.get("k")).toBeUndefined();
  await halo.set("k", "later");
  expect([(await purge()).status, await halo.get("k")]).toEqual([200, "later"]);
});
