// Which leases of delayed attempts are released, and which requests stay alive for them.

import { expect, test } from "vitest";
import type { FillReply, FillState } from "../../../../durable/wire/protocol.ts";
import { ASK_AGAIN_MS, LateLeases } from "../../../../worker/shards/client/late-leases.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { FREE, found, GRANTED, heldBy, MISSING } from "./relay-world.ts";

const LATE_TOKEN = 7;
const OVERLOADED = { status: "overloaded", retryAfterMs: 1_000 } as const;
const LATE = { state: "granted", token: LATE_TOKEN, untilMs: 9_500 } as const;
const replyWith = (fill: FillState) => ({ ...MISSING, fill });
/** The late lease, as an attempt sees it that has asked for none. */
const seenAs = (state: "pass" | "backoff") => replyWith({ state, untilMs: LATE.untilMs });

/** A call whose first attempt has no reply yet. */
function delayedCall() {
  const [clock, first] = [new ManualClock(0), Promise.withResolvers<FillReply>()];
  const [released, kept] = [[] as number[], [] as Promise<unknown>[]];
  const context = { now: clock.now, background: (work: Promise<unknown>) => void kept.push(work) };
  const call = new LateLeases(context, "own", async (token) => void released.push(token));
  void call.watch(first.promise);
  return { clock, first, call, released, kept };
}

test.for([
  { served: "the value", result: found(1), lateMs: 0, isReleased: true },
  { served: "another lease", result: GRANTED, lateMs: 0, isReleased: true },
  { served: "the wait for another holder", result: heldBy("other"), lateMs: 0, isReleased: true },
  { served: "the same lease", result: replyWith(LATE), lateMs: 8_000, isReleased: false },
  { served: "a refusal", result: OVERLOADED, lateMs: 8_000, isReleased: false },
  { served: "the same lease as pass", result: seenAs("pass"), lateMs: 0, isReleased: true },
  { served: "the same lease as backoff", result: seenAs("backoff"), lateMs: 0, isReleased: true },
  { served: "an earlier lease of its own as held", result: heldBy("own"), lateMs: 8_000, isReleased: true },
  // After these two, the caller asks again at once, and would get the late lease.
  { served: "free", result: FREE, lateMs: ASK_AGAIN_MS, isReleased: false },
  { served: "its own lease as held", result: heldBy("own"), lateMs: 0, isReleased: false },
  { served: "free", result: FREE, lateMs: ASK_AGAIN_MS + 1, isReleased: true },
])("a lease that comes $lateMs ms after $served is released: $isReleased", async ({ result, lateMs, isReleased }) => {
  const { clock, first, call, released } = delayedCall();
  call.end(result);
  await clock.pass(lateMs);
  first.resolve(replyWith(LATE));
  await clock.pass(1);
  expect(released).toEqual(isReleased ? [LATE_TOKEN] : []);
});

test("a lease that its holder already had is not released, because a later call of the caller may use it", async () => {
  const { clock, first, call, released } = delayedCall();
  call.end(heldBy("other"));
  first.resolve(replyWith({ ...LATE, isRepeated: true }));
  await clock.pass(1);
  expect(released).toEqual([]);
});

test("a request stays alive until its late lease is released", async () => {
  const { first, call, released, kept } = delayedCall();
  call.end(found(1));
  first.resolve(replyWith(LATE));
  expect(kept).toHaveLength(1);
  await kept[0];
  expect(released).toEqual([LATE_TOKEN]);
});

test("a request does not stay alive after a refusal, or without an open attempt", async () => {
  const refused = delayedCall();
  refused.call.end(OVERLOADED);
  const [answered, failed] = [delayedCall(), delayedCall()];
  answered.first.resolve(found(1));
  failed.first.reject(new Error("Network connection lost."));
  await answered.clock.pass(1);
  for (const { call } of [answered, failed]) call.end(found(1));
  expect([refused.kept, answered.kept, failed.kept]).toEqual([[], [], []]);
});
