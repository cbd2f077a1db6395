// Pure. The model of Cloudflare's production platform that the simulator and `npm start -- --platform` impose: profiles
// of the figures in verification/platform-figures.ts, random draws from them, and the platform's errors.

import { z } from "zod";
import { type Latency, PLATFORM, type Profile, profileSchema } from "../../verification/platform-figures.ts";

export const PROFILE_NAMES = ["paid", "free", "worst"] as const;
export type ProfileName = (typeof PROFILE_NAMES)[number];

/** The assumed time of a lookup in the Cache API: the cache is on another machine of the same data centre. */
export const CACHE_MATCH_MS = 3;
/**
 * Whether the Cache API stores anything on workers.dev. The model cautiously assumes that it does not. Cloudflare's
 * documentation said so until February 2025, when the statement was removed (cloudflare/cloudflare-docs#20411).
 */
export const HAS_CACHE_ON_WORKERS_DEV: boolean = false;

/** The pending timers of one object. One more `setTimeout` throws (workerd, io/io-timers.h). */
export const TIMERS_MAX = 10_000;

/**
 * Whether the statement fails once the day's rows written are used up. The check of the quota is not told whether a statement
 * writes (workerd, util/sqlite.c++), and users have seen it refuse a `CREATE TABLE IF NOT EXISTS` without effect. One report
 * names a read too. The model serves reads, as the pricing page promises.
 */
export function needsWriteQuota(query: string): boolean {
  return !/^\s*SELECT/i.test(query);
}

/** The messages of the errors that production throws. */
export const PLATFORM_ERRORS = {
  callDepth: "Subrequest depth limit exceeded. This request recursed through Workers too many times.",
  objectCalls: "Too many API requests by single Worker invocation.",
  subrequests: "Too many subrequests.",
  spendingLimit: "Exceeded the account's spending cap for Durable Objects",
  accountLoad: "Your account is generating too much load on Durable Objects. Please back off and try again later.",
  databaseFull: "database or disk is full: SQLITE_FULL",
  accountFull:
    "Exceeded allowed bytes stored in Durable Objects free tier. Only writes shrinking your database size are allowed.",
  rowsWritten: "Exceeded allowed rows written in Durable Objects free tier.",
  rowsRead: "Exceeded allowed rows read in Durable Objects free tier.",
  objectRequests: "Exceeded allowed volume of requests in Durable Objects free tier.",
  duration: "Exceeded allowed duration in Durable Objects free tier.",
  /** The body of a reply with status 429. The Worker does not run. */
  workerRequests: "error code: 1027",
  codeUpdated: "Durable Object reset because its code was updated.",
  storageReset:
    "Internal error in Durable Object storage caused object to be reset; reference = 0a1b2c3d4e5f6g7h8i9j0k1l",
  timers: "You have exceeded the number of active timeouts you may set.",
  connectionLost: "Network connection lost.",
} as const;

export function profileNamed(name: ProfileName): Profile {
  const entries = Object.entries(PLATFORM).map(([key, row]) => [key, row[name] === undefined ? row.paid : row[name]]);
  return profileSchema.parse(Object.fromEntries(entries));
}

/** Reads measured figures. Those that are absent come from `paid`. Throws an error that names each invalid field. */
export function parseProfile(figures: unknown): Profile {
  const parsed = profileSchema.partial().safeParse(figures);
  if (!parsed.success) throw new Error(`not a platform profile:\n${z.prettifyError(parsed.error)}`);
  return { ...profileNamed("paid"), ...parsed.data };
}

/** The 99th percentile of the standard normal distribution. */
const Z_99 = 2.326;

/** Draws one duration in milliseconds. `random` returns numbers from 0 to below 1. */
export function drawMs({ p50Ms, p99Ms }: Latency, random: () => number): number {
  if (p50Ms === 0) return 0;
  const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random()); // Box-Muller
  return p50Ms * (p99Ms / p50Ms) ** (normal / Z_99);
}

/** Draws the data centre of a new object. */
export function drawDataCentre({ dataCentres }: Profile, random: () => number): string {
  const weights = Object.entries(dataCentres);
  let left = random() * weights.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [name, weight] of weights) {
    left -= weight;
    if (left < 0) return name;
  }
  throw new Error("a platform profile needs at least one data centre");
}

/** What a round trip between two data centres of one region costs on top of `roundTrip`. */
export function extraRoundTripMs({ distanceMs }: Profile, from: string, to: string): number {
  return from === to ? 0 : Math.max(distanceMs[from] ?? 0, distanceMs[to] ?? 0);
}
