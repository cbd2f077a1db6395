// When /readyz says yes, and what a flood of probes costs.

import { beforeEach, expect, test } from "vitest";
import { type Ask, Readiness } from "../../../tools/container/readiness.ts";
import { setUp } from "../worker/fake-edge.ts";
import { from } from "../worker/fake-world.ts";

let nowMs = 0;
let asked: string[] = [];
let readiness: Readiness;

beforeEach(() => {
  [nowMs, asked] = [0, []];
  readiness = new Readiness(() => nowMs);
});

const answering =
  (statuses: Readonly<Record<string, number>>): Ask =>
  async ({ method }) => {
    asked.push(method);
    const status = statuses[method];
    if (status === undefined) throw new TypeError("unreachable");
    return new Response(null, { status });
  };

test("it is ready if it reads and writes, and says which of them fails", async () => {
  expect(await readiness.check(answering({ GET: 503, DELETE: 204 }))).toBe("reads: status 503");
  expect(await readiness.check(answering({ GET: 200 }))).toBe("writes: TypeError");
  expect(await readiness.check(answering({ GET: 200, DELETE: 204 }))).toBeUndefined();
});

test("probes share a running check, and its success for a second", async () => {
  const ask = answering({ GET: 200, DELETE: 204 });
  await Promise.all([readiness.check(ask), readiness.check(ask)]);
  nowMs = 999;
  await readiness.check(ask);
  expect(asked).toEqual(["GET", "DELETE"]);
  nowMs = 1_000;
  expect(await readiness.check(answering({ GET: 503, DELETE: 204 }))).toBe("reads: status 503");
});

test("the check reaches Halo even if its host is the proxy's", async () => {
  const variables = { HALO_ORIGIN: "https://origin.test", HALO_ORIGIN_HOSTS: "localhost" };
  const { app, port } = setUp(variables);
  port.onScan = () => ({ status: "ok", items: [], revision: 0, count: 0, level: "strong", clockMs: 1, from: from(0) });
  port.onWrite = () => ({ status: "ok", outcome: { kind: "deleted", existed: false }, from: from(0), clockMs: 1 });
  expect(await readiness.check(async (request) => await app.fetch(request))).toBeUndefined();
});
