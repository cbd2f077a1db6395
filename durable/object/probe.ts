// The object's part of a probe. It is in every user's bundle, so all other logic is in the caller.

import { isolateId } from "../../common/isolate.ts";
import { pause } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import type { ProbeReply, ProbeRequest } from "../wire/probe.ts";
import type { HaloEnv } from "../wire/stubs/namespaces.ts";
import { sendProbe } from "../wire/stubs/probe.ts";
import type { ObservedColo } from "./observed-colo.ts";

const PROBE_KEY = "probe";

export async function answerProbe(
  { locates, writes, waitMs, spins = 0, opens, path: [next, ...path] = [] }: ProbeRequest,
  env: HaloEnv,
  storage: DurableObjectStorage,
  timers: ReplicaTimers,
  colo: ObservedColo,
): Promise<ProbeReply> {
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
  if (next) await sendProbe(env, next, { path });
  const opened =
    opens &&
    (await Promise.all(
      Array.from({ length: opens.calls }, () => sendProbe(env, opens.target, { waitMs: opens.waitMs })),
    ));
  const endedMs = timers.now();
  const finding = colo.find();
  if (locates) await finding;
  return { startedMs, endedMs, colo: colo.known, ...(locates && { isolate: isolateId() }), ...(opened && { opened }) };
}
