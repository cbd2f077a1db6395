// Finds the call rate at which one object saturates. The load doubles until the rate stops rising.
//
// A rate can also stop rising because of this machine, the network, the calling Worker or the account. So a control
// step sends half of the same load to a second object. The first object is the bottleneck only if it keeps its rate
// with half of the load, and the two together serve clearly more. In every other case, the result is a lower bound.

import prices from "../../common/list-prices.json" with { type: "json" };
import {
  type Experiment,
  experimentReplySchema,
  PROBE_LOAD_CALLS_MAX,
  PROBE_LOAD_MS_MAX,
} from "../../worker/admin/probe-schemas.ts";
import type { Admin } from "../admin.ts";
import type { Bound } from "./assumptions.ts";
import type { Connection, Limits } from "./connection.ts";
import { busiestSecond } from "./estimates.ts";
import { messageOf } from "./outcome.ts";

/** The number of concurrent requests in each step. */
const STEPS = [1, 2, 4, 8, 16, 32, 64];
/** The second objects of the control steps. Each step uses a new one, because two objects may share a thread. */
const CONTROL_OBJECTS = ["second", "third"];
/** A rate that grows by less than this factor, although the load has doubled, has stopped rising. */
const RISE_MIN = 1.2;
/**
 * The share of its rate that the first object must keep in a control step. If the caller were the bottleneck, the
 * object would keep only half.
 */
const KEPT_SHARE_MIN = 0.8;
/**
 * The factor by which the combined rate of both objects must exceed the best rate in a control step. If the caller were
 * the bottleneck, the rate would not rise.
 */
const COMBINED_FACTOR_MIN = 1.4;

/**
 * The limits of this phase. They cover the start of the objects, all steps, and two control steps with a repetition
 * each. The measurement of the queue (queue.ts) gets what is left of them.
 */
export const SATURATION_LIMITS: Limits = { requests: 320, ms: 60_000 };
const CALLS_MAX = SATURATION_LIMITS.requests * PROBE_LOAD_CALLS_MAX;
/**
 * Assumes a millisecond of the Worker's CPU time for each call. The requests and the objects' duration add under
 * $0.001.
 */
const USD_MAX = (CALLS_MAX * (prices.objectMillionRequests + prices.workerMillionCpuMs)) / 1e6;

export const SATURATION_COST =
  `--saturate makes at most ${CALLS_MAX.toLocaleString("en-US")} calls to scratch objects in ` +
  `${SATURATION_LIMITS.ms / 1_000} s. That costs up to about $${USD_MAX.toFixed(2)}, plus any invocation logs, and ` +
  "can slow down replicas on the same machine.";

/** Rejects if the deployment refuses to generate load. Calls no object. */
export async function checkLoadIsAllowed(admin: Admin, signal: AbortSignal): Promise<void> {
  const experiment: Experiment = { kind: "load", objects: ["shared"], forMs: 0 };
  await admin.post("/admin/v1/probe", experiment, experimentReplySchema, { signal });
}

/** Returns the ID of the scratch object that the run with this `id` saturates. */
export function loadedObjectOf(id: string): string {
  return `${id}-loaded`;
}

/** Runs the phase, and returns calls per second. `id`: new for each run. Rejects if no call was served. */
export async function findSaturation(connection: Connection, id: string, signal?: AbortSignal): Promise<Bound> {
  // A retry would add load after its step has ended.
  const admin = connection.admin({ retry: { attemptsMax: 1 } });
  const post = (experiment: Experiment) => admin.post("/admin/v1/probe", experiment, experimentReplySchema);
  const target = loadedObjectOf(id);
  const controls = CONTROL_OBJECTS.map((name) => `${id}-${name}`);
  let best = 0;

  /** Returns the rates of the first object and of all objects together, and raises `best`. */
  async function step(requests: number, objects: string[]) {
    const experiment: Experiment = { kind: "load", objects, forMs: PROBE_LOAD_MS_MAX };
    const replies = await Promise.all(Array.from({ length: requests }, () => post(experiment)));
    const loads = replies.flatMap(({ load }) => load ?? []);
    const own = busiestSecond(loads.flatMap(({ servedAt }) => servedAt[0] ?? []));
    best = Math.max(best, own);
    if (loads.some(({ hasFailed }) => hasFailed)) throw new Error("a call to the object failed");
    return { own, combined: busiestSecond(loads.flatMap(({ servedAt }) => servedAt.flat())) };
  }

  async function isBottleneck(requests: number, control: string): Promise<boolean> {
    const { own, combined } = await step(requests, [target, control]);
    const holds = () => own >= KEPT_SHARE_MIN * best && combined >= COMBINED_FACTOR_MIN * best;
    // Repeats the step without the second object. The caller may have been slow during the earlier steps and have
    // recovered since. The repetition then raises `best`, before `holds` is checked again.
    if (holds()) await step(requests, [target]);
    return best > 0 && holds();
  }

  async function ramp(): Promise<string | undefined> {
    await post({ kind: "start", objects: [target, ...controls] });
    for (const requests of STEPS) {
      const before = best;
      await step(requests, [target]);
      const control = best < RISE_MIN * before ? controls.shift() : undefined;
      if (control !== undefined && (await isBottleneck(requests, control))) return undefined;
      if (controls.length === 0) return "the rate stopped rising, but the caller may be the bottleneck";
    }
    return "the probe generates no more load";
  }

  const stoppedBy = await connection.run(ramp, signal).catch(messageOf);
  if (best === 0) throw new Error(`the object served no call: ${stoppedBy}`);
  return stoppedBy === undefined ? { value: best } : { value: best, stoppedBy };
}
