// What the platform limits between objects: the number of open calls, and the depth of a chain of calls.

import { describe, expect, test, vi } from "vitest";
import {
  LATE_CALLS_MAX,
  limitLateCalls,
  OPEN_CALLS_MAX,
  PROBE_MS,
  URGENT_PROBE_MS,
  URGENT_PROBES_MAX,
} from "../../../durable/shard/driver/late-peers.ts";
import { CALL_DEADLINE_MS } from "../../../durable/shard/driver/peer-calls.ts";
import { KeptStubs, SILENT_STUB_MS } from "../../../durable/wire/kept-stubs.ts";
import type { Pong } from "../../../durable/wire/peer-message.ts";
import { settle } from "../../support/manual-clock.ts";

const PONG: Pong = { term: 1, lastIndex: 0 };
const LATE_MS = 100;

function peers(isNeeded = () => false) {
  const clock = { nowMs: 0 };
  const started: { to: string; answer(): void; fail(): void }[] = [];
  const results: string[] = [];
  const unused = () => Promise.reject(new Error("unused"));
  const ping = (to: string) =>
    new Promise<Pong>((resolve, reject) => {
      started.push({ to, answer: () => resolve(PONG), fail: () => reject(new Error("gone")) });
    });
  const timers = { now: () => clock.nowMs, after: () => () => undefined };
  const transport = limitLateCalls({ send: unused, sendSnapshotPart: unused, ping }, timers, isNeeded);
  const call = (count: number, to = "b") => {
    for (let at = 0; at < count; at++) {
      transport.ping(to).then(
        () => results.push("answered"),
        () => results.push("failed"),
      );
    }
  };
  return { clock, started, results, call, calledBy: transport.calledBy };
}

/** A peer that owes one answer, and five more calls to it. */
function latePeer() {
  const rig = peers();
  rig.call(1);
  rig.clock.nowMs = LATE_MS;
  rig.call(5);
  return rig;
}

describe("a late peer", () => {
  test("gets two calls, and other peers get theirs", () => {
    const { started, call } = latePeer();
    call(3, "c");
    expect(started.map(({ to }) => to).join("")).toBe("bbccc");
  });

  test("gets the waiting calls when it answers", async () => {
    const { started, results } = latePeer();
    started[0]?.answer();
    await settle();
    for (const each of started) each.answer();
    await settle();
    expect(results).toEqual(Array(6).fill("answered"));
  });

  test("fails the waiting calls when a call breaks, and is then called again", async () => {
    const { started, results, call } = latePeer();
    started[0]?.fail();
    await settle();
    expect(results).toEqual(Array(5).fill("failed"));
    call(2);
    expect(started).toHaveLength(LATE_CALLS_MAX + 1);
  });

  test("fails calls at once after the deadline, and is called again if its calls never end", async () => {
    const { clock, started, results, call } = latePeer();
    clock.nowMs = CALL_DEADLINE_MS;
    call(1);
    await settle();
    expect([started.length, results]).toEqual([LATE_CALLS_MAX, Array(5).fill("failed")]);
    clock.nowMs = LATE_MS + PROBE_MS;
    call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX + 1);
  });

  test("race: is called again when its new instance calls, while the calls to the old one stay open", async () => {
    const { started, results, call, calledBy } = latePeer();
    calledBy("c");
    call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX);
    calledBy("b");
    call(1);
    started.at(-1)?.answer();
    await settle();
    expect([started.length, results.at(-1)]).toEqual([LATE_CALLS_MAX + 1, "answered"]);
  });

  test("gets two further calls and no more if it keeps calling, but never answers", () => {
    const { clock, started, call, calledBy } = latePeer();
    for (let at = 0; at < 20; at++, clock.nowMs += LATE_MS) {
      calledBy("b");
      call(1);
    }
    expect(started).toHaveLength(2 * LATE_CALLS_MAX);
  });

  test("has no more open calls if it keeps calling, and each call to it fails after a long time", async () => {
    const { clock, started, call, calledBy } = latePeer();
    const startedAt = started.map(() => 0);
    let failed = 0;
    for (let at = 0; at < 100; at++, clock.nowMs += LATE_MS) {
      while (at - (startedAt[failed] ?? at) >= 20) started[failed++]?.fail();
      await settle();
      calledBy("b");
      call(1);
      while (startedAt.length < started.length) startedAt.push(at);
      expect(started.length - failed).toBeLessThanOrEqual(2 * LATE_CALLS_MAX);
    }
  });

  test("gets one probe a minute if the replica can work without it", () => {
    const { clock, started, call } = latePeer();
    for (; clock.nowMs < 3.5 * PROBE_MS; clock.nowMs += LATE_MS) call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX + 3);
  });

  test("race: gets urgent probes if the replica needs it, and one a minute beyond their limit", () => {
    const { clock, started, call } = peers(() => true);
    for (; clock.nowMs < 10.5 * URGENT_PROBE_MS; clock.nowMs += LATE_MS) call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX + 10);
    for (; clock.nowMs < URGENT_PROBES_MAX * URGENT_PROBE_MS + 2.5 * PROBE_MS; clock.nowMs += LATE_MS) call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX + URGENT_PROBES_MAX + 2);
  });

  test("race: gets urgent probes again in a later outage, although the first one has ended without its answer", () => {
    let isNeeded = true;
    const { clock, started, call, calledBy } = peers(() => isNeeded);
    for (; clock.nowMs < 2 * PROBE_MS; clock.nowMs += LATE_MS) call(1);
    isNeeded = false;
    calledBy("leader");
    isNeeded = true;
    call(1);
    expect(started).toHaveLength(LATE_CALLS_MAX + URGENT_PROBES_MAX + 1);
  });

  test("has a limited number of open and waiting calls", async () => {
    const [prompt, late] = [peers(), latePeer()];
    prompt.call(OPEN_CALLS_MAX + 1);
    late.call(OPEN_CALLS_MAX - 5);
    await settle();
    expect([prompt.started.length, prompt.results, late.results]).toEqual([OPEN_CALLS_MAX, ["failed"], ["failed"]]);
  });

  test("is not one that is far away", async () => {
    const { clock, started, call } = peers();
    call(1);
    clock.nowMs = 3 * LATE_MS;
    started[0]?.answer();
    await settle();
    for (let at = 0; at < 3; at++, clock.nowMs += LATE_MS) call(2);
    expect(started).toHaveLength(7);
  });

  test("is not one that has answered after lost calls", async () => {
    const { clock, started, call } = peers();
    call(LATE_CALLS_MAX + 1);
    started.at(-1)?.answer();
    await settle();
    // If the lost calls still counted, the peer would be late by now.
    clock.nowMs = LATE_MS;
    call(3);
    expect(started).toHaveLength(LATE_CALLS_MAX + 4);
  });
});

describe("kept stubs", () => {
  test("keep two objects that call each other at their first depth", async () => {
    let incomingDepth = 1;
    const objects = [0, 1].map(
      () =>
        new KeptStubs(
          () => ({ depth: incomingDepth + 1 }),
          () => 0,
        ),
    );
    for (let round = 0; round < 40; round++) {
      await objects[round % 2]?.call({ name: "other" }, async ({ depth }) => (incomingDepth = depth));
    }
    expect(incomingDepth).toBe(3);
  });

  test("dispose each reply, because a relayed one would keep the caller from hibernating", async () => {
    const reply = { [Symbol.dispose]: vi.fn() };
    expect(
      await new KeptStubs(
        () => 1,
        () => 0,
      ).call({ name: "b" }, async () => reply),
    ).toBe(reply);
    expect(reply[Symbol.dispose]).toHaveBeenCalledOnce();
  });

  test("race: replace a silent stub, because later calls may wait behind a lost one", async () => {
    let [created, nowMs] = [0, 0];
    const stubs = new KeptStubs(
      () => ++created,
      () => nowMs,
    );
    const to = { name: "b" };
    await stubs.call(to, async () => undefined);
    for (nowMs of [5 * SILENT_STUB_MS, 6 * SILENT_STUB_MS - 1]) void stubs.call(to, () => new Promise(() => {}));
    expect(created).toBe(1);
    nowMs++;
    expect(await stubs.call(to, async (stub) => stub)).toBe(2);
  });

  test("race: a late failure of a replaced stub does not drop its successor", async () => {
    let created = 0;
    const stubs = new KeptStubs(
      () => ++created,
      () => 0,
    );
    const to = { name: "b" };
    let failLate: (error: Error) => void = () => undefined;
    const late = stubs.call(to, () => new Promise((_, reject) => (failLate = reject)));
    await expect(stubs.call(to, () => Promise.reject(new Error("reset")))).rejects.toThrow("reset");
    expect(await stubs.call(to, async (stub) => stub)).toBe(2);
    failLate(new Error("reset"));
    await expect(late).rejects.toThrow("reset");
    expect(await stubs.call(to, async (stub) => stub)).toBe(2);
  });
});
