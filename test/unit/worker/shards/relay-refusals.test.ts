// A refusal or a hang of a shared call harms no caller that would have succeeded with a call of its own.

import { expect, it } from "vitest";
import { guessedView } from "../../../../routing/topology/bootstrap-topology.ts";
import { HANG_MS } from "../../../../worker/shards/relay/lanes.ts";
import { TopologyHolder } from "../../../../worker/shards/topology-holder.ts";
import { createRelay, found, GRANTED, heldBy, NEWER, outcomes } from "./relay-world.ts";

const OVERLOADED = { status: "overloaded", retryAfterMs: 1_000 } as const;
const bounded = (boundMs: number) => ({ level: "bounded", boundMs }) as const;

it("a poll that the leader sheds refuses a new fill, and ends no wait", async () => {
  const { fill, answer } = createRelay();
  const waiting = fill("a");
  await answer(heldBy("loader"));
  const newcomer = fill("b");
  await answer(OVERLOADED);
  expect(outcomes(waiting, newcomer)).toEqual(["waits", OVERLOADED]);
  await answer(found(1));
  expect(outcomes(waiting)).toMatchObject([found(1)]);
});

it("race: a refusal in the spare lane does not end a fill whose first call still gets the lease", async () => {
  const { fill, clock, calls, answer } = createRelay();
  const asked = fill("a");
  await clock.pass(HANG_MS);
  calls.splice(1, 1)[0]?.end(OVERLOADED);
  await clock.pass(0);
  expect(outcomes(asked)).toEqual(["waits"]);
  await answer(GRANTED);
  expect(outcomes(asked)).toMatchObject([GRANTED]);
});

it("a fill that does not wait learns from the same call that another has got the lease", async () => {
  const { fill, answer, pace } = createRelay();
  await pace(() => fill("first"));
  const fills = ["older", "newest"].map((holder) => fill(holder, { waitMs: 0 }));
  await answer(GRANTED);
  expect(outcomes(...fills)).toMatchObject([heldBy("newest"), GRANTED]);
});

it("race: after the refusal of a call with a small bound, the reads with a larger one share a call of their own", async () => {
  const { read, answer, pace, calls } = createRelay();
  await pace(() => read(bounded(1)));
  const reads = [0, 60_000, 50_000].map((boundMs) => read(bounded(boundMs)));
  expect(await answer(OVERLOADED)).toMatchObject({ boundMs: 0 });
  expect(calls).toMatchObject([{ request: { boundMs: 50_000 } }]);
  await answer(found(1));
  expect(outcomes(...reads)).toEqual([OVERLOADED, found(1), found(1)]);
});

it("a call that hangs is replaced by few calls, although each of its callers has another bound", async () => {
  const { read, clock, calls } = createRelay();
  for (let boundMs = 100; boundMs < 300; boundMs++) read(bounded(boundMs));
  await clock.pass(HANG_MS);
  expect(calls.map(({ request }) => request.boundMs)).toEqual([100, 100, 128, 256]);
});

it("race: a relay passes on a topology that it has guessed only after a replica has served by it", async () => {
  const { read, answer } = createRelay(new TopologyHolder(guessedView(NEWER, "weur")));
  const refused = read();
  await answer(OVERLOADED);
  const served = read();
  await answer(found(1));
  expect([refused, served].map(({ reply }) => reply?.topology?.epoch)).toEqual([undefined, NEWER.epoch]);
});
