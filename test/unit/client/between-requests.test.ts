// Methods that send several dependent requests. In each test, another client writes between two of them, or one fails.

import { describe, expect, test, vi } from "vitest";
import { HaloBatchError, HaloUnavailableError, json, op, text } from "../../../client/index.ts";
import { clientOf, connect } from "./connect.ts";
import { twoClients } from "./two-clients.ts";

/** This value does not fit into a batch. */
const LARGE = "x".repeat(1_048_577);

describe("getAndSet", () => {
  test("race: returns the value that it has replaced, not the one that it has checked", async () => {
    const { halo, other, script } = twoClients();
    await other.set("k", "checked");
    script.before("PUT", () => other.set("k", "replaced"));
    expect([await halo.getAndSet("k", "new"), await other.get("k")]).toEqual(["replaced", "new"]);
  });

  test.for(["GET", "PUT"])("rejects and keeps the value if its %s fails", async (method) => {
    const { halo, other, script } = twoClients();
    await other.set("k", "old");
    script.refuse(method);
    await expect(halo.getAndSet("k", "new")).rejects.toThrow(HaloUnavailableError);
    expect(await other.get("k")).toBe("old");
  });
});

describe("the separate request for a large value", () => {
  test("race: of getMany finds that the key was deleted after the batch", async () => {
    const { halo, other, script } = twoClients();
    await other.setMany(Object.entries({ large: LARGE, small: "1" }), text);
    script.before("GET /v1/kv/large", () => other.delete("large"));
    expect(await halo.getMany(["large", "small"], text)).toEqual([undefined, "1"]);
  });

  test("of getMany fails its key instead of reporting a miss, and keeps the other results", async () => {
    const { halo, other, script } = twoClients();
    await other.setMany(Object.entries({ large: LARGE, small: "1" }), text);
    script.refuse("GET /v1/kv/large");
    const error = await halo.getEntries(["large", "small"], text).catch((error) => error);
    expect(error).toBeInstanceOf(HaloBatchError);
    expect(error.results).toMatchObject([{ error: { slug: "unavailable" } }, { value: { value: "1" } }]);
  });

  test("of setMany is not sent if the batch has failed as a whole, because that error says that nothing has changed", async () => {
    const { halo, other, script } = twoClients();
    script.refuse("POST /v1/batch");
    const stored = halo.setMany(Object.entries({ large: LARGE, small: "1" }), text);
    await expect(stored).rejects.toThrow(HaloUnavailableError);
    expect(await other.count()).toBe(0);
  });
});

describe("race: a retry after a lost reply does not replace a write that came in between", () => {
  test.for(["set", "batch"])("in %s", async (method) => {
    const { edge } = connect();
    const fetch: typeof edge.fetch = async (url, init) => {
      if (edge.seen.length === 1) await edge.direct.set("k", "later");
      return await edge.fetch(url, init);
    };
    const halo = clientOf(edge, { fetch, retry: { backoffMs: 0 } });
    edge.failNext("lost");
    await (method === "set" ? halo.set("k", "retried") : halo.batch([op.set("k", "retried")]));
    expect([edge.seen.length, await edge.direct.get("k")]).toEqual([2, "later"]);
  });
});

describe("a scan", () => {
  async function scanOfFourKeys() {
    const { halo, other, script } = twoClients();
    await other.setMany(Object.entries({ b: 1, c: 1, d: 1, e: 1 }));
    const keys: string[] = [];
    async function scan(): Promise<void> {
      for await (const { key } of halo.scan({ pageSize: 2 })) keys.push(key);
    }
    return { other, script: script.allow("GET /v1/scan"), keys, scan };
  }

  test("race: returns each lasting key once, although keys before its cursor come and go", async () => {
    const { other, script, keys, scan } = await scanOfFourKeys();
    script.before("GET /v1/scan", () => other.batch([op.delete("b"), op.delete("c"), op.set("a", 1)]));
    await scan();
    expect(keys).toEqual(["b", "c", "d", "e"]);
  });

  test("rejects if a later page fails, instead of ending early", async () => {
    const { script, keys, scan } = await scanOfFourKeys();
    script.refuse("GET /v1/scan");
    await expect(scan()).rejects.toThrow(HaloUnavailableError);
    expect(keys).toEqual(["b", "c"]);
  });
});

test("a transaction whose second read fails commits none of its writes", async () => {
  const { halo, other, script } = twoClients();
  await other.setMany(Object.entries({ from: 5, to: 0 }));
  script.allow("POST /v1/batch").refuse("POST /v1/batch");
  const transfer = halo.transaction(async (tx) => {
    tx.set("from", ((await tx.get<number>("from")) ?? 0) - 1);
    tx.set("to", ((await tx.get<number>("to")) ?? 0) + 1);
  });
  await expect(transfer).rejects.toThrow(HaloUnavailableError);
  expect(await other.getMany(["from", "to"])).toEqual([5, 0]);
});

describe("the release of a lock", () => {
  test("race: does not free the lock of the next holder", async () => {
    const { halo, other, script } = twoClients();
    let token: number | undefined;
    script.before("DELETE /v1/locks/", async () => {
      other.clock.advance(60_000);
      ({ token } = await other.lock("job").acquire());
    });
    const lease = await halo.lock("job").acquire({ ttlMs: 60_000 });
    expect(await lease.release()).toBe(false);
    expect(await other.lock("job").inspect()).toMatchObject({ token });
  });

  test("that fails does not replace the result of the work", async () => {
    const { halo, script } = twoClients();
    script.refuse("DELETE /v1/locks/");
    expect(await halo.lock("job").run(() => "done")).toBe("done");
  });
});

test("getOrSet returns the loader's value if the delete of an undecodable value fails", async () => {
  const { halo, other, script } = twoClients();
  await other.set("k", "no json", text);
  script.refuse("DELETE", "forbidden");
  const loader = vi.fn(() => 7);
  expect([await halo.getOrSet("k", loader, json<number>()), loader.mock.calls.length]).toEqual([7, 1]);
});
