// The trial's measurement of `embedded`, on a clock that advances only with I/O, as it does on Cloudflare.

import { expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { measureEmbedded, timesOf } from "../../../tools/trial/embedded.ts";
import { type Sample, takeSample } from "../../../tools/trial/embedded-probe.ts";

const { signal } = new AbortController();

/** A write takes 40 ms, a read from a replica 12 ms, and a local hit 0.03 ms. */
function sample({ hasHits = true, losesWrites = false } = {}): Promise<Sample> {
  let [micros, clockMs] = [0, 0];
  let value: unknown;
  const call = (ms: number) => {
    micros += 1_000 * ms;
    clockMs = Math.floor(micros / 1_000);
  };
  const halo = {
    async set(_key: string, written: unknown) {
      call(40);
      if (!losesWrites) value = written;
    },
    async getEntry(_key: string, { consistency }: { consistency: unknown }) {
      const isHit = hasHits && consistency !== "strong";
      if (isHit) micros += 30;
      else call(12);
      return { value, tier: isHit ? "isolate" : undefined };
    },
  };
  return takeSample(halo as unknown as Halo, () => clockMs);
}

test("a local hit is timed, although the clock stands still during it", async () => {
  expect(timesOf([await sample()])).toEqual({ write: [40], "strong read": [12], "local hit": [0.03] });
});

test("reads that a replica has answered are not timed as local hits", async () => {
  expect(timesOf([await sample({ hasHits: false })])["local hit"]).toEqual([]);
});

test("a wrong value is a failure", async () => {
  expect(await measureEmbedded(() => sample({ losesWrites: true }), [], signal)).toMatch(
    /not return the written value/,
  );
});

test("requests that keep failing end the measurement with their first cause, and the earlier samples stay", async () => {
  const samples: Sample[] = [];
  const errors = ["error code: 1102"];
  const send = () => (samples.length < 2 ? sample() : Promise.reject(new Error(errors.pop() ?? "timeout")));
  expect(await measureEmbedded(send, samples, signal)).toBe("error code: 1102");
  expect(samples).toHaveLength(2);
});
