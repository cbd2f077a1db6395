// Many requests at the same moment, to the Worker in workerd: each is answered as if it had come alone. How many of them
// share a call depends on the machine, so gathered-calls.test.ts shows that with a batch that it holds open.

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Init } from "../support/http-api.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { apiOf, startCluster } from "./support/cluster.ts";

const KEYS = Array.from({ length: 120 }, (_, number) => `gathered/${number}`);
const textOf = (key: string) => `the value of ${key}`;
/** Forty of them are more than what one reply may carry. */
const LARGE = "x".repeat(20_000);

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await startCluster();
});

afterAll(async () => {
  await cluster.stop();
});

interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

async function call(method: string, key: string, init: Init = {}): Promise<Reply> {
  const reply = await apiOf(cluster).call(method, `/v1/kv/${key}`, init);
  return { status: reply.status, headers: reply.headers, text: await reply.text() };
}

describe("many requests at the same moment", () => {
  it("get their own replies", async () => {
    const first = KEYS[0] ?? "";
    await call("PUT", first, { body: "warm" });
    const puts = await Promise.all(KEYS.map((key) => call("PUT", key, { body: textOf(key) })));
    expect(puts.map(({ status }) => status)).toEqual(KEYS.map((key) => (key === first ? 204 : 201)));
    expect(new Set(puts.map(({ headers }) => headers.get("ETag"))).size).toBe(KEYS.length);

    const asked = KEYS.flatMap((key) => [key, `${key}/absent`]);
    const gets = await Promise.all(asked.map((key) => call("GET", key)));
    for (const [at, key] of asked.entries()) {
      const reply = gets[at];
      const isThere = !key.endsWith("/absent");
      expect(reply?.status).toBe(isThere ? 200 : 404);
      if (isThere) expect(reply?.text).toBe(textOf(key));
      expect(reply?.headers.get("Halo-Consistency")).toBe("strong");
      expect(reply?.headers.get("ETag")).toBe(isThere ? puts[at / 2]?.headers.get("ETag") : null);
      expect(reply?.headers.get("Halo-Served-By")).toMatch(/role=(leader|follower)/);
    }
  });

  it("get large values, one by one where they are too many for one reply", async () => {
    const keys = KEYS.slice(0, 40);
    const puts = await Promise.all(keys.map((key) => call("PUT", key, { body: `${key} ${LARGE}` })));
    expect(puts.filter(({ status }) => status >= 300)).toEqual([]);
    const gets = await Promise.all(keys.map(async (key) => (await call("GET", key)).text));
    expect(gets).toEqual(keys.map((key) => `${key} ${LARGE}`));
  });

  it("keep what each of them asked for: conditions, tags, and writes that are refused", async () => {
    const puts = await Promise.all(
      KEYS.slice(0, 20).map((key, at) =>
        call("PUT", key, {
          body: "again",
          headers: { "If-None-Match": at % 2 === 0 ? "*" : '"1"', "Cache-Tag": "a" },
        }),
      ),
    );
    expect(puts.map(({ status }) => status)).toEqual(KEYS.slice(0, 20).map((_, at) => (at % 2 === 0 ? 412 : 204)));
    const gets = await Promise.all(KEYS.slice(0, 20).map((key) => call("GET", key)));
    expect(gets.map(({ headers }) => headers.get("Halo-Tags"))).toEqual(
      KEYS.slice(0, 20).map((_, at) => (at % 2 === 0 ? null : "a")),
    );
    const etags = gets.map(({ headers }) => headers.get("ETag") ?? "");
    const seen = await Promise.all(
      KEYS.slice(0, 20).map((key, at) =>
        call("GET", key, { headers: { "If-None-Match": at % 2 === 0 ? (etags[at] ?? "") : '"1"' } }),
      ),
    );
    expect(seen.map(({ status }) => status)).toEqual(KEYS.slice(0, 20).map((_, at) => (at % 2 === 0 ? 304 : 200)));
  });
});
