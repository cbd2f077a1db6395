// Shared calls in workerd, whose requests and input gates the simulation does not have. A opens a call, and B joins it.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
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
