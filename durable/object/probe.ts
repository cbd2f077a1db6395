// The object's part of a probe. It is in every user's bundle, so all other logic is in the caller.

import { ExpectedError } from "../../common/expected-error.ts";
import { isolateId } from "../../common/isolate.ts";
import { inTime, pause } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import type { ProbeReply, ProbeRequest, ProbeTarget } from "../wire/probe.ts";
import type { HaloEnv } from "../wire/stubs/namespaces.ts";
import { sendProbe } from "../wire/stubs/probe.ts";
import type { ObservedColo } from "./observed-colo.ts";

const PROBE_KEY = "probe";
/**
 * How long an object waits for a probe that it has sent. Otherwise a lost call would keep the object in memory. This is
 * longer than any caller waits, so it changes no measurement.
 */
const ONWARD_DEADLINE_MS = 20_000;

export async function answerProbe(
  { locates, writes, waitMs, spins = 0, opens, path: [next, ...path] = [] }: ProbeRequest,
  env: HaloEnv,
  storage: DurableObjectStorage,
  timers: ReplicaTimers,
  colo: ObservedColo,
): Promise<ProbeReply> {
  const send = (target: ProbeTarget, request: ProbeRequest) =>
    inTime(sendProbe(env, target, request), ONWARD_DEADLINE_MS, timers, (error) =>
      Promise.reject(error ?? new ExpectedError("the probed object did not answer in time")),
    );
  const startedMs = timers.now();
  if (writes) {
    storage.kv.put(PROBE_KEY, startedMs);
    storage.kv.delete(PROBE_KEY);
    await storage.sync();
  }
  if (waitMs) {
    const timer = pause(waitMs, timers);
    for (let spin = 0; spin < spins; spin++) Math.random();
    await timer;
  }
  if (next) await send(next, { path });
  const opened =
    opens &&
    (await Promise.all(Array.from({ length: opens.calls }, () => send(opens.target, { waitMs: opens.waitMs }))));
  const endedMs = timers.now();
  const finding = colo.find();
  if (locates) await finding;
  return { startedMs, endedMs, colo: colo.known, ...(locates && { isolate: isolateId() }), ...(opened && { opened }) };
}
