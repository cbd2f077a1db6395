// Who gets the fill lease at a relay, and how the other callers wait for the load.

import { describe, expect, it } from "vitest";
import { UNCOUNTED } from "../../../../common/keys/count-label.ts";
import { adopterOf } from "../../../../common/keys/fill-holder.ts";
import { createDirectClient } from "../../../../worker/shards/client/shard-client.ts";
import { FRESH_MS } from "../../../../worker/shards/relay/fill-lanes.ts";
import { TURN_MS_MIN } from "../../../../worker/shards/relay/width.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { connectionLost, createWorld } from "../fake-world.ts";
import { createRelay, FREE, found, GRANTED, heldBy, KEY, MISSING, outcomes } from "./relay-world.ts";

const HELD = heldBy("elsewhere");
const NO_MORE_LEASES = { status: "full", reason: "too many leases", isTable: true };

/** A relay whose next call for a fill leaves in `TURN_MS_MIN`. */
async function pacedRelay() {
  const world = createRelay();
  await world.pace(() => world.fill("earlier"));
  return world;
}

describe("a fill lease", () => {
  it("is requested for the newest caller, and only that one gets it", async () => {
    const { fill, answer, now } = await pacedRelay();
    const fills = [fill("a", { urgency: 1 }), fill("b", { waitMs: 0 }), fill("c", { leaseMs: 7, owner: "token" })];
    const leaseRequestEndMs = now() + FRESH_MS;
    const lease = { holder: "c", leaseMs: 7, owner: "token", leaseRequestEndMs };
    expect(await answer(GRANTED)).toMatchObject({ ...lease, waitMs: 0, isEarly: false, urgency: 1 });
    expect(outcomes(...fills)).toMatchObject(["waits", heldBy("c"), GRANTED]);
    expect(await answer(heldBy("c"))).toMatchObject({ leaseMs: 0, waitMs: 0 });
    expect(outcomes(...fills)).toMatchObject(["waits", heldBy("c"), GRANTED]);
  });

  it("is never requested after a wait, so the callers learn that it is free", async () => {
    const { fill, answer } = await pacedRelay();
    const fills = [fill("a"), fill("b")];
    await answer(HELD);
    expect(await answer(FREE)).toMatchObject({ leaseMs: 0 });
    expect(outcomes(...fills)).toMatchObject([FREE, FREE]);
  });

  it("is requested for a new caller, while the others keep waiting", async () => {
    const { fill, answer } = await pacedRelay();
    const old = fill("old");
    await answer(HELD);
    const fresh = fill("new");
    expect(await answer(GRANTED)).toMatchObject({ holder: "new", leaseMs: 9_000, relayedReads: 1 });
    expect(outcomes(old, fresh)).toMatchObject(["waits", GRANTED]);
  });

  it("is requested for an older caller, while tokens without leases left keep sending newer fills", async () => {
    const { fill, answer } = await pacedRelay();
    const innocent = fill("innocent", { owner: "modest" });
    fill("a", { owner: "greedy" });
    fill("b", { owner: "greedier" });
    expect(await answer(NO_MORE_LEASES)).toMatchObject({ holder: "b" });
    fill("c", { owner: "greedier" });
    expect(await answer(NO_MORE_LEASES)).toMatchObject({ holder: "a" });
    fill("d", { owner: "greedy" });
    expect(await answer(GRANTED)).toMatchObject({ holder: "innocent" });
    expect(outcomes(innocent)).toMatchObject([GRANTED]);
  });

  it("is polled for a waiting caller, while a token without leases left keeps sending fills", async () => {
    const { fill, answer } = await pacedRelay();
    fill("waiting", { owner: "modest" });
    await answer(HELD);
    fill("a", { owner: "greedy" });
    await answer(NO_MORE_LEASES);
    fill("b", { owner: "greedy" });
    expect(await answer(HELD)).toMatchObject({ leaseMs: 0 });
    fill("new", { owner: "modest" });
    expect(await answer(GRANTED)).toMatchObject({ holder: "new", leaseMs: 9_000 });
  });

  it("race: goes to nobody else, and is not released, if its caller has ended meanwhile", async () => {
    const { fill, answer, clock, calls } = await pacedRelay();
    const fills = [fill("a"), fill("b", {}, { deadlineMs: 200 })];
    await clock.pass(200);
    expect(await answer(GRANTED)).toMatchObject({ holder: "b" });
    expect(outcomes(...fills)).toEqual(["waits", TIMED_OUT]);
    expect(calls.map(({ request }) => request.leaseMs)).toEqual([0]);
  });

  it("race: is not requested for a caller that was inside while the relay was frozen", async () => {
    const { fill, answer, world } = await pacedRelay();
    fill("a");
    world.skewMs = FRESH_MS;
    expect(await answer(FREE)).toMatchObject({ leaseMs: 0 });
  });

  it("race: is not requested for a caller that arrives after the relay was frozen", async () => {
    const { fill, clock, calls, now } = createRelay();
    const late = fill("a", {}, { sentMs: now() - FRESH_MS - 1 });
    await clock.pass(0);
    expect([outcomes(late), calls]).toEqual([["declined"], []]);
  });

  it.each(["a", adopterOf("a")])(
    "race: whose reply was lost sends %j to the shard, not into a wait",
    async (holder) => {
      const { fill, answer } = await pacedRelay();
      const fills = [fill(holder), fill("b")];
      await answer(heldBy("a"));
      expect(outcomes(...fills)).toEqual(["declined", "waits"]);
    },
  );

  it("of one key does not wait for the call of another", async () => {
    const { fill, answer, calls, next } = createRelay();
    const fills = [fill("a", { key: "hangs" }), fill("b")];
    await next();
    calls.shift();
    expect(await answer(GRANTED)).toMatchObject({ key: KEY.key, holder: "b", leaseMs: 9_000 });
    expect(outcomes(...fills)).toMatchObject(["waits", GRANTED]);
  });

  it("that one token may not take is refused to that token's callers only", async () => {
    const { fill, answer } = await pacedRelay();
    const fills = ["greedy", "modest", undefined, "greedy"].map((owner, at) => fill(`${at}`, { owner }));
    const refusal = { status: "full", isTable: true };
    await answer(refusal);
    expect(await answer(GRANTED)).toMatchObject({ holder: "2", leaseMs: 9_000 });
    expect(outcomes(...fills)).toMatchObject([refusal, "waits", GRANTED, refusal]);
  });

  it("race: is not requested by an attempt that leaves after `leaseRequestEndMs`", async () => {
    const world = createWorld();
    const { clock, port } = world;
    const leaseRequestEndMs = clock.nowMs + 100;
    const attempts = new Set<string>();
    port.onFill = (_, { leaseMs }) => {
      const isLate = clock.nowMs > leaseRequestEndMs;
      attempts.add(`${isLate ? "late" : "early"} ${leaseMs}`);
      return isLate ? FREE : connectionLost();
    };
    const options = { ...KEY, leaseMs: 9_000, waitMs: 0, isEarly: false, holder: "a", leaseRequestEndMs };
    await clock.until(createDirectClient(world).requests.fill(options, true));
    expect([...attempts]).toEqual(["early 9000", "late 0"]);
  });
});

describe("callers that wait for a load", () => {
  it("share one poll, get the value, count once each, and leave no timer", async () => {
    const { fill, answer, clock, counts } = await pacedRelay();
    const fills = [fill("a"), fill("b"), fill("c")];
    const requests = [await answer(GRANTED), await answer(heldBy("c")), await answer(found(1))];
    expect(requests).toMatchObject([3, 0, 0].map((relayedReads) => ({ relayedReads, countLabel: UNCOUNTED })));
    expect(outcomes(...fills)).toMatchObject([found(1), found(1), GRANTED]);
    expect(counts.unreported.rows).toMatchObject([{ reads: 3, hits: 2 }]);
    await clock.pass(TURN_MS_MIN);
    expect(clock.pending).toBe(0);
  });

  it("poll less often the longer they have waited, unless they are many", async () => {
    const pollsOf = async (callers: number) => {
      const { fill, answer, clock } = createRelay();
      const [endMs, fills] = [clock.nowMs + 2_000, Array.from({ length: callers }, (_, at) => fill(`${at}`))];
      let polls = 0;
      for (; outcomes(...fills).includes("waits"); polls++) await answer(HELD);
      expect(clock.nowMs - endMs).toBeLessThanOrEqual(TURN_MS_MIN);
      return polls;
    };
    expect(await pollsOf(1)).toBeLessThan(2_000 / TURN_MS_MIN / 3);
    expect(await pollsOf(20)).toBeGreaterThanOrEqual(2_000 / TURN_MS_MIN);
  });

  it("do not make a new caller wait for their next poll", async () => {
    const { fill, answer, next, clock } = createRelay();
    const endMs = clock.nowMs + 1_000;
    for (fill("a"); clock.nowMs < endMs; ) await answer(HELD);
    const joinedMs = clock.nowMs;
    fill("b");
    await next();
    expect(clock.nowMs - joinedMs).toBeLessThanOrEqual(TURN_MS_MIN);
  });

  it("each stop at the end of their own wait", async () => {
    const { fill, answer } = await pacedRelay();
    const fills = [fill("a", { waitMs: 2 * TURN_MS_MIN }), fill("b")];
    await answer(HELD);
    expect(outcomes(...fills)).toEqual(["waits", "waits"]);
    await answer(HELD);
    expect(outcomes(...fills)).toMatchObject([HELD, "waits"]);
  });

  it.each([
    ["a value to serve meanwhile", { ...HELD, entry: found(1, { stale: "revalidate" }).entry }, false],
    ["the advice to load for themselves", { ...MISSING, fill: { state: "pass", untilMs: 1 } }, false],
    ["a value that is only for failures", { ...HELD, entry: found(1, { stale: "accepted" }).entry }, true],
  ])("are given %s, or keep waiting", async (_, result, keepsWaiting) => {
    const { fill, answer } = createRelay();
    const asked = fill("a");
    await answer(result);
    expect(outcomes(asked)).toMatchObject([keepsWaiting ? "waits" : result]);
  });

  it("get an answer that is dated when its call left, and not when it returned", async () => {
    const { fill, answer, clock } = await pacedRelay();
    const early = fill("a");
    await clock.pass(20);
    const late = fill("b");
    await clock.pass(300);
    await answer({ ...found(1), waitedMs: 999 });
    expect(outcomes(early, late)).toMatchObject([{ waitedMs: TURN_MS_MIN }, { waitedMs: TURN_MS_MIN - 20 }]);
  });

  it("get an answer that is dated at their arrival if the clock was set back", async () => {
    const { fill, answer, world } = await pacedRelay();
    const asked = fill("a");
    world.skewMs = -3_600_000;
    await answer(found(1));
    expect(outcomes(asked)).toMatchObject([{ waitedMs: 0 }]);
  });
});
