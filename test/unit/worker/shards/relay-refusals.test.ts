// A refusal or a hang of a shared call harms no caller that would have succeeded with a call of its own.

import { expect, it } from "vitest";
import { guessedView } from "../../../../routing/topology/bootstrap-topology.ts";
import { TopologyHolder } from "../../../../worker/shards/topology-holder.ts";
import { createRelay, found, GRANTED, heldBy, NEWER, OVERLOADED, outcomes } from "./relay-world.ts";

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

it("a fill that does not wait learns from the same call that another has got the lease", async () => {
  const { fill, answer, pace } = createRelay();
  await pace(() => fill("first"));
  const fills = ["older", "newest"].map((holder) => fill(holder, { waitMs: 0 }));
  await answer(GRANTED);
  expect(outcomes(...fills)).toMatchObject([heldBy("newest"), GRANTED]);
});

it("the refusal of a call with a small bound does not reach the reads with a larger one", async () => {
  const { read, answer } = createRelay();
  const reads = [0, 60_000, 50_000].map((boundMs) => read(bounded(boundMs)));
  expect(await answer(OVERLOADED)).toMatchObject({ boundMs: 0 });
  expect(await answer(found(1))).toMatchObject({ boundMs: 50_000 });
  const shared = { ...found(1), isPopular: true };
  expect(outcomes(...reads)).toEqual([OVERLOADED, shared, shared]);
});

it("there are few calls, although each of their callers has another bound", async () => {
  const { read, clock, calls } = createRelay();
  for (let boundMs = 100; boundMs < 300; boundMs++) read(bounded(boundMs));
  await clock.pass(1_000);
  expect(calls.map(({ request }) => request.boundMs)).toEqual([100, 128, 256]);
});

it("race: a relay passes on a topology that it has guessed only after a replica has served by it", async () => {
  const { read, answer } = createRelay(new TopologyHolder(guessedView(NEWER, "weur")));
  const refused = read();
  await answer(OVERLOADED);
  const served = read();
  await answer(found(1));
  expect([refused, served].map(({ reply }) => reply?.topology?.epoch)).toEqual([undefined, NEWER.epoch]);
});
