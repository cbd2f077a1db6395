// The body and the reply of POST /admin/v1/probe. `halo-cache selftest` takes its types and limits from here.

import * as z from "zod/mini";
import { count, named } from "../v1/schemas/schema-parts.ts";

/** The most objects that one request starts. More open calls might wait for each other. */
export const PROBE_STARTS_MAX = 6;
/** The most calls that one request times in a row. */
export const PROBE_SAMPLES_MAX = 25;
/** The longest chain of calls. */
export const PROBE_CHAIN_MAX = 64;
/** The number of calls that `open_calls` and `object_open_calls` open together. */
export const PROBE_OPEN_CALLS = 10;
/** The delay of the timer that `clock` sets. */
export const PROBE_TIMER_MS = 1;
/** The most calls that `binding_calls` makes. Workers KV allows a request as many operations. */
export const PROBE_BINDING_CALLS_MAX = 1_000;
/** The time after which `binding_calls` begins no further call. */
export const PROBE_BINDING_MS = 10_000;
/** The number of calls that `load` keeps open. More open calls might wait for each other. */
export const PROBE_LOAD_LOOPS = 6;
/** The most calls that `load` or `burst` makes. */
export const PROBE_LOAD_CALLS_MAX = 900;
/** The longest time for which `load` begins calls. */
export const PROBE_LOAD_MS_MAX = 2_000;

const scratch = z.lazy(() =>
  z
    .string()
    .check(
      z.regex(/^[a-z0-9-]{1,32}$/),
      z.describe("The ID of a scratch object, which is no replica and has no data."),
    ),
);
const anyObject = z.lazy(() =>
  z.string().check(z.regex(/^[a-z0-9.:-]{1,80}$/), z.describe("The name of a replica, or the ID of a scratch object.")),
);
const samples = count(1, PROBE_SAMPLES_MAX);

export const experimentSchema = named("Experiment", () =>
  z.discriminatedUnion("kind", [
    z
      .strictObject({ kind: z.literal("start"), objects: z.array(scratch).check(z.maxLength(PROBE_STARTS_MAX)) })
      .check(z.describe("Calls each object twice in a row. The first call includes the object's start.")),
    z
      .strictObject({ kind: z.literal("round_trip"), from: anyObject, to: anyObject, samples })
      .check(z.describe("Makes one object call another.")),
    z
      .strictObject({ kind: z.literal("write"), samples })
      .check(z.describe("Makes a scratch object write a row, delete it and wait for the confirmation.")),
    z
      .strictObject({ kind: z.literal("chain"), calls: count(1, PROBE_CHAIN_MAX) })
      .check(z.describe("Makes this many nested calls to a scratch object.")),
    z
      .strictObject({ kind: z.literal("open_calls") })
      .check(z.describe("Opens ten calls to a scratch object together. Each lasts half a second.")),
    z
      .strictObject({ kind: z.literal("object_open_calls") })
      .check(
        z.describe("Makes a second scratch object open the calls of `open_calls`. Each `tookMs` covers them all."),
      ),
    z
      .strictObject({ kind: z.literal("clock") })
      .check(z.describe("Makes a scratch object wait for a punctual timer of 1 ms, and then for a late one.")),
    z
      .strictObject({ kind: z.literal("locate"), objects: z.array(scratch).check(z.maxLength(PROBE_STARTS_MAX)) })
      .check(z.describe("Makes each object, and the Worker, look up its data centre.")),
    z
      .strictObject({ kind: z.literal("binding_calls"), calls: count(1, PROBE_BINDING_CALLS_MAX) })
      .check(z.describe("Calls the Worker's own `HaloEntrypoint` this many times in a row. It calls no object.")),
    z
      .strictObject({
        kind: z.literal("load"),
        objects: z.array(scratch).check(z.minLength(1), z.maxLength(2)),
        forMs: count(0, PROBE_LOAD_MS_MAX),
      })
      .check(
        z.describe("Keeps six calls open, and makes at most 900. It is refused unless `HALO_PLAN` is set to `paid`."),
      ),
    z
      .strictObject({ kind: z.literal("burst"), object: scratch, calls: count(1, PROBE_LOAD_CALLS_MAX) })
      .check(z.describe("Opens this many calls together. It is refused unless `HALO_PLAN` is set to `paid`.")),
  ]),
);
export type Experiment = z.infer<typeof experimentSchema>;

const timedCallSchema = z.lazy(() =>
  z.object({
    tookMs: z.number().check(z.describe("The duration of the call, on the edge's clock.")),
    startedAt: z.number().check(z.describe("When the object began its work, on its own clock.")),
    endedAt: z.number().check(z.describe("When the object ended its work, on its own clock.")),
    colo: z.optional(z.string()).check(z.describe("The code of the object's data centre, if it is known.")),
  }),
);
export type TimedCall = z.infer<typeof timedCallSchema>;

const workerPlaceSchema = z.lazy(() =>
  z.object({
    hasAsked: z.boolean().check(z.describe("False outside Cloudflare, unless `HALO_COLO_URL` is set.")),
    colo: z.optional(z.string()).check(z.describe("The code of the Worker's data centre, if it was found.")),
  }),
);
export type WorkerPlace = z.infer<typeof workerPlaceSchema>;

const bindingCallsSchema = z.lazy(() =>
  z.object({
    succeeded: z.int(),
    hasFailed: z.boolean().check(z.describe("Whether the next call failed.")),
  }),
);
export type BindingCalls = z.infer<typeof bindingCallsSchema>;

const loadResultSchema = z.lazy(() =>
  z.object({
    servedAt: z
      .array(z.array(z.number()))
      .check(z.describe("For each object, when it served each call, on its own clock.")),
    hasFailed: z.boolean().check(z.describe("Whether a call failed for another reason than overload.")),
  }),
);
export type LoadResult = z.infer<typeof loadResultSchema>;

const burstResultSchema = z.lazy(() =>
  z.object({
    tookMs: z.optional(z.number()).check(z.describe("The duration of the first call. Absent if it got no reply.")),
    refusal: z
      .optional(z.enum(["queued_too_long", "overloaded"]))
      .check(z.describe("Whether the platform refused calls for their wait, or for another overload of the object.")),
    hasFailed: z.boolean().check(z.describe("Whether a call failed for another reason.")),
  }),
);
export type BurstResult = z.infer<typeof burstResultSchema>;

export const experimentReplySchema = named("ExperimentReply", () =>
  z.object({
    calls: z.array(timedCallSchema).check(z.describe("The timed calls. Empty if the platform refused their depth.")),
    worker: z.optional(workerPlaceSchema).check(z.describe("Present for `locate`.")),
    bindingCalls: z.optional(bindingCallsSchema).check(z.describe("Present for `binding_calls`.")),
    load: z.optional(loadResultSchema).check(z.describe("Present for `load`.")),
    burst: z.optional(burstResultSchema).check(z.describe("Present for `burst`.")),
  }),
);
export type ExperimentReply = z.infer<typeof experimentReplySchema>;
