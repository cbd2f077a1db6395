// Shared calls in workerd, whose requests and input gates the simulation does not have. A opens a call, and B joins it.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { until } from "../../tools/local/until.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { isFollowerLeft } from "./support/runtime-log.ts";
import { startTestWorker, type TestWorker } from "./support/test-worker.ts";

describe.each([[[]], [["no_handle_cross_request_promise_resolution"]]])("with the flags %j", (flags) => {
  let worker: TestWorker;
  beforeAll(async () => {
    worker = await startTestWorker("sharing", "test/cluster/support/gathering/sharing.ts", flags);
  });
  afterAll(() => worker.stop());

  test.each([
    ["a read inside blockConcurrencyWhile shares another request's call", "gated-reader", "A"],
    ["a request shares a call from inside blockConcurrencyWhile", "gated-sender", "A"],
    ["a call leaves after its sender's request has ended", "sender-leaves", "A"],
    ["a request takes over from an object whose gate stays closed", "gate-closes", "B"],
    ["a read inside blockConcurrencyWhile takes over from the read that it blocks", "own-gate-closes", "B"],
    ["a request takes over from a sender that was killed", "sender-killed", "B"],
  ])("%s", async (_, scenario, sender) => {
    expect(await (await fetch(`${worker.url}/${scenario}`)).text()).toBe(sender);
  });
});

test.each([
  ["a follower that ends before the call causes only the documented warning", "follower-leaves", true],
  ["the warning differs if code resolves the promise of another request", "foreign-promise", false],
])("%s", async (_, scenario, isDocumented) => {
  const worker = await startTestWorker("sharing", "test/cluster/support/gathering/sharing.ts");
  onTestFinished(() => worker.stop());
  // The runtime decides when it destroys the request that has left, and warns only after that.
  const warned = async () => {
    await (await fetch(`${worker.url}/${scenario}`)).text();
    const lines = await worker.logLines();
    const first = lines.findIndex((line) => line.includes("from a different request context"));
    return first >= 0 && lines.slice(first);
  };
  const lines = await until("workerd logs a warning", warned, { timeoutMs: TIMEOUT_MS, everyMs: 50 });
  expect(lines.every(isFollowerLeft), lines.join("\n")).toBe(isDocumented);
});
