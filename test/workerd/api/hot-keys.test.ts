// Hot keys through the Worker: what NearCache answers, what it must not, and what it takes off the objects. The replicas of this
// project's configuration call a key hot at a rate that the tests reach in a moment (vitest.config.ts).

import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { call, ignore } from "./edge.ts";

afterEach(async () => {
  await reset();
});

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

const isFromNearCache = ({ servedBy }: Seen) => /, nearCache=[0-9]+$/.test(servedBy);

/** Asks until NearCache answers, which it does once the key is hot. */
async function heat(key: string, level = "eventual"): Promise<Seen> {
  for (let asked = 0; asked < 2_000; asked += 20) {
    const seen = await Promise.all(Array.from({ length: 20 }, () => get(key, level)));
    const found = seen.find(isFromNearCache);
    if (found !== undefined) return found;
  }
  throw new Error(`${key} did not become hot`);
}

describe("a hot key", () => {
  test("is answered from NearCache with its level, its age and its provenance", async () => {
    await put("k", "v", { "Cache-Control": "max-age=60" });
    const seen = await heat("k");
    expect(seen).toMatchObject({ status: 200, text: "v", level: "eventual" });
    expect(seen.servedBy).toMatch(
      /^shard=\d+, replica=\d+, role=(leader|follower), term=\d+, index=\d+, nearCache=\d+$/,
    );
    const bounded = await heat("k", "bounded=900");
    expect(bounded).toMatchObject({ text: "v", level: "bounded" });
  });

  test("keeps its namespace: the same name elsewhere is another key", async () => {
    await put("k", "default's");
    await put("k", "other's", { "Halo-Namespace": "other" });
    await heat("k");
    const other = () => get("k", "eventual", { "Halo-Namespace": "other" });
    expect((await other()).text).not.toBe("default's");
    await expect.poll(other).toMatchObject({ text: "other's" });
    const denied = await call("GET", "/v1/kv/k", { headers: { Authorization: "Bearer wrong" } });
    await ignore(denied);
    expect(denied.status).toBe(401);
  });
});
