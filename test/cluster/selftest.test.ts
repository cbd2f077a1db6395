// `halo-cache selftest` as a process, against real workerd. test/deployment/selftest.test.ts has the runs with idle time.

import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { startTimes, workMs } from "../../cli/selftest/estimates.ts";
import { SCRATCH_OBJECTS } from "../../cli/selftest/platform.ts";
import type { Report } from "../../cli/selftest/report.ts";
import type { Fetch } from "../../client/transport.ts";
import { type LocalOptions, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { parseProfile, profileNamed } from "../../tools/platform/profiles.ts";
import { experimentReplySchema, experimentSchema } from "../../worker/admin/probe-schemas.ts";
import { withStaleRead } from "../support/stale-read.ts";
import { runHalo } from "./support/halo-command.ts";

const FIGURES = ["roundTrip", "write", "create"] as const;
/** Longer than the five minutes within which the command ends by itself. */
const timeout = 600_000;

async function start(options: Partial<LocalOptions>) {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const cluster = await startLocal({ persistTo: path.join(directory, "data"), token: newToken(), ...options });
  onTestFinished(async () => {
    await cluster.stop();
    await rm(directory, { recursive: true, force: true });
  });
  await untilAllAnswer(cluster, 60_000);
  return { HALO_URL: cluster.url, HALO_TOKEN: cluster.token, XDG_CONFIG_HOME: directory };
}

/** Starts an HTTP proxy that sends its requests to `origin` through `forward`. Returns its URL. */
async function startProxy(origin: string, forward: Fetch): Promise<string> {
  const server = createServer(async (request, reply) => {
    const { connection: _, host: __, ...headers } = request.headers as Record<string, string>;
    try {
      const body = await buffer(request);
      const init = { method: request.method, headers, body: body.length > 0 ? body : undefined };
      const response = await forward(`${origin}${request.url}`, init);
      const content = new Uint8Array(await response.arrayBuffer());
      reply.writeHead(response.status, Object.fromEntries(response.headers)).end(content);
    } catch {
      reply.destroy();
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns a `fetch` that adds what the probe has timed to `samples`. */
function sampling(samples: Record<(typeof FIGURES)[number], number[]>): Fetch {
  return async (url, init) => {
    const response = await fetch(url, init);
    if (!url.endsWith("/probe") || !response.ok) return response;
    const { kind } = experimentSchema.parse(await new Response(init.body).json());
    const { calls } = experimentReplySchema.parse(await response.clone().json());
    // Later calls find the objects running.
    if (kind === "start" && samples.create.length < SCRATCH_OBJECTS) samples.create.push(...startTimes(calls));
    if (kind === "round_trip") samples.roundTrip.push(...calls.map(workMs));
    if (kind === "write") samples.write.push(...calls.map(workMs));
    return response;
  };
}

// A busy machine adds to every delay, so no median in real time has an upper bound. The fastest sample has one.
// test/unit/cli/selftest-figures.test.ts bounds the medians on both sides, on the same distributions.
test("under `paid`, it passes; no median is 30 % too low, and no fastest sample 30 % too high", {
  timeout,
}, async () => {
  const paid = profileNamed("paid");
  const vars = { HALO_CLUSTER: "place-2", HALO_PLAN: "paid" };
  const direct = await start({ platform: paid, shards: 2, replicas: 3, vars });
  const samples = { roundTrip: [], write: [], create: [] };
  const environment = { ...direct, HALO_URL: await startProxy(direct.HALO_URL, sampling(samples)) };
  const args = ["selftest", "--quick", "--saturate", "--json"];
  const { status, stdout, stderr } = await runHalo(args, { environment, timeoutMs: timeout });
  expect(status, stdout + stderr).toBe(0);
  const { profile, replicas, sharedMajority, probes }: Report = JSON.parse(stdout);
  // The model derives data centres from the names of objects, so they are the same in every run.
  expect(sharedMajority).toMatch(/a majority of the voters runs in one data centre: shards? 0.* in IAD/);
  expect(parseProfile(profile)).toMatchObject(profile);
  expect(profile).toMatchObject({ callDepthMax: 16, openCallsMax: null });
  // The probe may be inconclusive, but never wrong.
  expect(profile.isClockHeldBack).not.toBe(false);
  const dataCentres = [...replicas.map(({ colo }) => colo), ...Object.keys(profile.dataCentres ?? { none: 0 })];
  expect(Object.keys(paid.dataCentres)).toEqual(expect.arrayContaining(dataCentres));

  const found = Object.fromEntries(probes.map((finding) => [finding.name, finding]));
  expect(found).toMatchObject({
    // workerd has no limit on binding calls. On a busy machine, the probe's time may end before its calls.
    bindingCalls: { verdict: "holds", measured: expect.stringMatching(/^at least /) },
    objectDataCentre: { verdict: "holds" },
    workerDataCentre: { verdict: "holds" },
  });
  // The rate depends on the machine. test/deployment/probes.test.ts compares it with known capacities.
  expect(found.saturation?.value).toBeGreaterThan(0);

  for (const figure of FIGURES) {
    expect(profile[figure]?.p50Ms, figure).toBeGreaterThan(0.7 * paid[figure].p50Ms);
    expect(Math.min(...samples[figure]), figure).toBeLessThan(1.3 * paid[figure].p50Ms);
  }
});

test("it exits with 1 after a planted stale read, and with 130 after Ctrl-C, and cleans up both times", async () => {
  const environment = await start({ shards: 1, replicas: 1 });
  const HALO_URL = await startProxy(environment.HALO_URL, withStaleRead(fetch));
  const stale = await runHalo(["selftest", "--quick"], {
    environment: { ...environment, HALO_URL },
    timeoutMs: timeout,
  });
  expect(stale.status, stale.stdout + stale.stderr).toBe(1);
  expect(stale.stdout).toMatch(/^fail +Every read chooses its consistency level/m);
  expect(stale.stdout).toMatch(/^pass +The self-test removes what it wrote/m);

  const interruptAt = (output: string) => output.includes("checking the client's contract");
  const interrupted = await runHalo(["selftest"], { environment, interruptAt });
  expect(interrupted.status, interrupted.stdout + interrupted.stderr).toBe(130);
  expect(interrupted.stdout).toMatch(/^pass +The self-test removes what it wrote/m);
});
