// The self-test's measurements against a probe that draws its times from the profile `paid`. No clock takes part.

import { expect, test } from "vitest";
import { Connection } from "../../../cli/selftest/connection.ts";
import { PlatformMeter } from "../../../cli/selftest/platform.ts";
import { PHASES } from "../../../cli/selftest/selftest.ts";
import type { Fetch } from "../../../client/wire/transport.ts";
import { SeededRandom } from "../../../tools/load/seeded-random.ts";
import { drawDataCentre, drawMs, extraRoundTripMs, profileNamed } from "../../../tools/platform/profiles.ts";
import { type Experiment, experimentSchema, type TimedCall } from "../../../worker/admin/probe-schemas.ts";

const paid = profileNamed("paid");
const SEEDS = 40;

function drawnProbe(seed: number): Fetch {
  const random = new SeededRandom(seed);
  const unit = () => random.unit();
  const colos = new Map<string, string>([["edge", "IAD"]]);
  const tripMs = (from: string, to: string) =>
    drawMs(paid.roundTrip, unit) + extraRoundTripMs(paid, colos.get(from) ?? "", colos.get(to) ?? "");
  const call = (to: string, workMs: number): TimedCall => {
    const startMs = colos.has(to) ? 0 : drawMs(paid.create, unit);
    colos.set(to, colos.get(to) ?? drawDataCentre(paid, unit));
    const tookMs = Math.round(tripMs("edge", to) + startMs + workMs);
    return { tookMs, startedAt: 0, endedAt: Math.round(workMs), colo: colos.get(to) };
  };
  const run = (asked: Experiment): TimedCall[] => {
    if (asked.kind === "start") return asked.objects.flatMap((name) => [call(name, 0), call(name, 0)]);
    if (!("samples" in asked)) throw new Error(`unexpected experiment ${asked.kind}`);
    return Array.from({ length: asked.samples }, () =>
      asked.kind === "write"
        ? call("shared", drawMs(paid.write, unit))
        : call(asked.from, tripMs(asked.from, asked.to)),
    );
  };
  return async (_, { body }) => Response.json({ calls: run(experimentSchema.parse(await new Response(body).json())) });
}

test("the medians of `paid` are recovered within 30 %, wherever the objects land", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const connection = new Connection({ url: "https://halo.test", token: "t", fetch: drawnProbe(seed) }, PHASES.work);
    const meter = new PlatformMeter(connection, "test");
    const measured = { create: await meter.starts(), ...(await meter.network()), write: await meter.write() };
    for (const figure of ["create", "roundTrip", "write"] as const) {
      const ratio = (measured[figure]?.p50Ms ?? 0) / paid[figure].p50Ms;
      expect(Math.abs(ratio - 1), `${figure}, seed ${seed}`).toBeLessThanOrEqual(0.3);
    }
  }
});
