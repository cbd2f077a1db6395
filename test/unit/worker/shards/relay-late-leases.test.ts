// Which leases a relay releases if a hanging call gets them after the spare lane has served their caller. The relay makes
// real calls here, because the attempts of a call matter.

import { describe, expect, it } from "vitest";
import type { FillReply } from "../../../../durable/wire/protocol.ts";
import { ASK_AGAIN_MS } from "../../../../worker/shards/client/late-leases.ts";
import { createDirectClient } from "../../../../worker/shards/client/shard-client.ts";
import { HANG_MS } from "../../../../worker/shards/relay/lanes.ts";
import { createWorld, from } from "../fake-world.ts";
import { createRelay, FREE, found, GRANTED, heldBy, outcomes, TOPOLOGY } from "./relay-world.ts";

const REPEATED = { ...GRANTED, fill: { state: "granted", token: 1, untilMs: 9_000, isRepeated: true } } as const;
const PASS = { ...GRANTED, fill: { state: "pass", untilMs: 9_000 } } as const;

/** A relay at which the first attempt for the caller "a" hangs, and the spare lane's call gets `spare`. */
async function servedBySpareLane(spare: FillReply) {
  const world = createWorld(TOPOLOGY);
  const { clock, port } = world;
  /** The function that replies to each attempt. */
  const attempts: ((reply: FillReply) => void)[] = [];
  const released: number[] = [];
  port.onFill = () => new Promise((reply) => attempts.push(reply));
  port.onWrite = (_, { mutation }) => {
    if (mutation.kind === "release_fill") released.push(mutation.token);
    return { status: "ok", outcome: { kind: "fill_released", existed: true }, from: from(0), clockMs: 0 };
  };
  const asked = createRelay(world.topology, { clock, requests: createDirectClient(world).requests }).fill("a");
  await clock.pass(HANG_MS - 1);
  const hanging = attempts.length;
  await clock.pass(1);
  expect(attempts).toHaveLength(hanging + 1);
  attempts.pop()?.(spare);
  await clock.pass(0);
  expect(outcomes(asked)).not.toEqual(["waits"]);
  const grantLate = async (reply: FillReply = GRANTED) => {
    attempts[0]?.(reply);
    await clock.pass(1);
    return released;
  };
  return { clock, attempts, grantLate };
}

describe("a lease that a hanging call gets after a call of the spare lane", () => {
  it.for([
    { spare: "has found the value", first: found(1), late: GRANTED, tokens: [1] },
    { spare: "has seen it as `pass`", first: PASS, late: GRANTED, tokens: [1] },
    { spare: "has got the same lease", first: REPEATED, late: GRANTED, tokens: [] },
    { spare: "has seen it as `held` by its caller", first: heldBy("a"), late: GRANTED, tokens: [] },
    { spare: "has found the value, if another relay has got it first", first: found(1), late: REPEATED, tokens: [] },
  ])("$spare: releases $tokens", async ({ first, late, tokens }) => {
    const { grantLate } = await servedBySpareLane(first);
    expect(await grantLate(late)).toEqual(tokens);
  });

  it.for([
    { lateMs: ASK_AGAIN_MS, tokens: [] },
    { lateMs: ASK_AGAIN_MS + 1, tokens: [1] },
  ])("has answered `free`, $lateMs ms earlier: releases $tokens", async ({ lateMs, tokens }) => {
    const { clock, grantLate } = await servedBySpareLane(FREE);
    await clock.pass(lateMs);
    expect(await grantLate()).toEqual(tokens);
  });

  // Neither result reaches the caller, so it does not ask again.
  it.for([
    { end: "`free`", reply: FREE, waitMs: 1 },
    { end: "its deadline", reply: undefined, waitMs: 8_000 },
  ])("has found the value: releases it, although the hanging call has ended with $end", async ({ reply, waitMs }) => {
    const { clock, attempts, grantLate } = await servedBySpareLane(found(1));
    expect(attempts.length).toBeGreaterThan(1);
    if (reply !== undefined) attempts.at(-1)?.(reply);
    await clock.pass(waitMs);
    expect(await grantLate()).toEqual([1]);
  });
});
