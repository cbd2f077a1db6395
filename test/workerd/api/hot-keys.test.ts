// The near cache with the runtime's Cache API, and with concurrent requests that share a fetch.

import { afterEach, describe, expect, test } from "vitest";
import { ignore } from "../../support/http-api.ts";
import { resetCluster, until } from "../replica/cluster.ts";
import { call } from "./edge.ts";

afterEach(resetCluster);

interface Seen {
  readonly status: number;
  readonly text: string;
  readonly level: string | null;
  readonly servedBy: string;
}

async function get(key: string, level: string, headers: Record<string, string> = {}): Promise<Seen> {
  const reply = await call("GET", `/v1/kv/${key}`, { headers: { "Halo-Consistency": level, ...headers } });
  const servedBy = reply.headers.get("Halo-Served-By") ?? "";
  expect(reply.headers.has("Halo-Remark")).toBe(false);
  return { status: reply.status, text: await reply.text(), level: reply.headers.get("Halo-Consistency"), servedBy };
}

async function put(key: string, body: string, headers: Record<string, string> = {}): Promise<void> {
  const reply = await call("PUT", `/v1/kv/${key}`, { body, headers });
  await ignore(reply);
  expect([201, 204]).toContain(reply.status);
}

const isFromNearCache = ({ servedBy }: Seen) => /, tier=(isolate|data-centre)$/.test(servedBy);

/** Reads until the near cache has a value. */
async function heat(key: string, level = "eventual"): Promise<Seen> {
  const isHit = (seen: Seen) => isFromNearCache(seen) && seen.status === 200;
  const readMany = () => Promise.all(Array.from({ length: 20 }, () => get(key, level)));
  return (await until(readMany, (all) => all.some(isHit))).find(isHit) as Seen;
}

describe("a hot key", () => {
  test("is answered from the near cache with its level, its tier and the replica that served it", async () => {
    await put("k", "v", { "Cache-Control": "max-age=600" });
    const seen = await heat("k");
    expect(seen).toMatchObject({ status: 200, text: "v", level: "eventual" });
    expect(seen.servedBy).toMatch(
      /^shard=\d+, replica=\d+, role=(leader|follower), term=\d+, index=\d+, tier=(isolate|data-centre)$/,
    );
    const bounded = await heat("k", "bounded=60000");
    expect(bounded).toMatchObject({ text: "v", level: "bounded" });
  });

  test("keeps its namespace: the same name elsewhere is another key", async () => {
    await put("k", "default's");
    await put("k", "other's", { "Halo-Namespace": "other" });
    await heat("k");
    const other = () => get("k", "eventual", { "Halo-Namespace": "other" });
    expect((await other()).text).toBe("other's");
    const denied = await call("GET", "/v1/kv/k", {
      headers: { Authorization: "Bearer wrong", "Halo-Consistency": "eventual" },
    });
    await ignore(denied);
    expect(denied.status).toBe(401);
  });
});
