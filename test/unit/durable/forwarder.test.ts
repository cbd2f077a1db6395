import { expect, test } from "vitest";
import { FORWARD_TIMEOUT_MS, FORWARDED_BYTES_MAX, Forwarder } from "../../../durable/object/forwarder.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import { ManualClock } from "../../support/manual-clock.ts";

test("a follower refuses to forward beyond its memory, until the calls in flight have timed out", async () => {
  const clock = new ManualClock(0);
  const forwarder = new Forwarder(clock);
  const small = async () => unpack(await forwarder.forward(pack({}), async () => pack({ status: "ok" })));
  const large = pack({ value: new Uint8Array(FORWARDED_BYTES_MAX) });
  const hung = forwarder.forward(large, () => new Promise(() => undefined)).catch((error) => error);
  expect(await small()).toMatchObject({ status: "overloaded" });
  await clock.pass(FORWARD_TIMEOUT_MS);
  expect([await hung, await small()]).toEqual([expect.any(Error), { status: "ok" }]);
});
