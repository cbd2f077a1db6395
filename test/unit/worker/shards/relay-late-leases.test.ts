// Which leases a relay releases if a hanging attempt gets them after another has served their caller. The relay makes real
// calls here, because the attempts of a call matter.

import { describe, expect, it } from "vitest";
import type { FillReply } from "../../../../durable/wire/protocol.ts";
import { ASK_AGAIN_MS } from "../../../../worker/shards/client/late-leases.ts";
import { createDirectClient } from "../../../../worker/shards/client/shard-client.ts";
import { createWorld, from } from "../fake-world.ts";
import { createRelay, FREE, found, GRANTED, heldBy, outcomes, TOPOLOGY } from "./relay-world.ts";

const REPEATED = { ...GRANTED, fill: { state: "granted", token: 1, untilMs: 9_000, isRepeated: true } } as const;
const PASS = { ...GRANTED, fill: { state: "pass", untilMs: 9_000 } } as const;

/** A relay at which the first attempt for the caller "a" hangs, and the next ones get `replies`. */
async function servedBy(...replies: readonly FillReply[]) {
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
  for (const reply of replies) {
    await clock.when(() => attempts.length > 1);
    attempts.pop()?.(reply);
    await clock.pass(0);
  }
  expect(outcomes(asked)).not.toEqual(["waits"]);
  const grantLate = async (reply: FillReply = GRANTED) => {
    attempts[0]?.(reply);
    await clock.pass(1);
    return released;
  };
  return { clock, grantLate };
}

describe("a lease that a hanging attempt gets after another attempt", () => {
  it.for([
    { other: "has found the value", first: found(1), late: GRANTED, tokens: [1] },
    { other: "has seen it as `pass`", first: PASS, late: GRANTED, tokens: [1] },
    { other: "has got the same lease", first: REPEATED, late: GRANTED, tokens: [] },
    { other: "has seen it as `held` by its caller", first: heldBy("a"), late: GRANTED, tokens: [] },
    { other: "has found the value, if another relay has got it first", first: found(1), late: REPEATED, tokens: [] },
  ])("$other: releases $tokens", async ({ first, late, tokens }) => {
    const { grantLate } = await servedBy(first);
    expect(await grantLate(late)).toEqual(tokens);
  });

  it.for([
    { lateMs: ASK_AGAIN_MS, tokens: [] },
    { lateMs: ASK_AGAIN_MS + 1, tokens: [1] },
  ])("has answered `free`, $lateMs ms earlier: releases $tokens", async ({ lateMs, tokens }) => {
    const { clock, grantLate } = await servedBy(FREE);
    await clock.pass(lateMs);
    expect(await grantLate()).toEqual(tokens);
  });

  // The first result does not reach the caller, which waits for the load, and then asks again.
  it("has seen another's lease, and a later poll has answered `free`: releases nothing", async () => {
    const { grantLate } = await servedBy(heldBy("other"), FREE);
    expect(await grantLate()).toEqual([]);
  });

  it("has seen another's lease, and a later poll has found the value: releases it", async () => {
    const { grantLate } = await servedBy(heldBy("other"), found(1));
    expect(await grantLate()).toEqual([1]);
  });
});
