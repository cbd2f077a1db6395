// `halo bench` against a server that accepts every request.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { halo } from "./support.ts";

test("in an application's namespace, the cleanup purges the keys of the load and none with a similar name", async () => {
  const written = new Set<string>();
  const prefixes: string[] = [];
  const server = createServer(async (request, response) => {
    const { method, url = "" } = request;
    const body = await text(request);
    if (method === "PUT") written.add(decodeURIComponent(url.slice("/v1/kv/".length)));
    if (url === "/v1/purge") prefixes.push(...JSON.parse(body).prefixes);
    response.end(JSON.stringify({ count: 0 }));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const load = ["--seconds", "1", "--connections", "1", "--keys", "2"];
  await halo(["bench", "--url", url, "--namespace", "app", ...load], undefined, { HALO_TOKEN: "token-of-the-tests" });
  expect(written.size).toBe(2);
  const keys = [...written, "halo-bench", "halo-benchmark/1"];
  expect(keys.filter((key) => prefixes.some((prefix) => key.startsWith(prefix)))).toEqual([...written]);
});
