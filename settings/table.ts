// Pure. All settings of a deployment, one row each. The edge, the objects, `halo doctor`, `halo init` and local
// clusters read this table. `npm run generate` writes docs/operate/settings.md and the descriptions in package.json
// from it.
//
// To add a setting, add a row here and use it.

import { BOUND_MS_MAX, type Consistency, parseConsistency } from "../common/http/consistency.ts";
import { STORAGE_BYTES_LIMIT, STORAGE_BYTES_MAX_DEFAULT, STORAGE_BYTES_MIN } from "../common/keys/budget.ts";
import { BALANCE_POLICIES, DEFAULT_BALANCE_POLICY } from "../routing/balancing/balance-policy.ts";
import { PLACEMENTS } from "../routing/regions/home.ts";
import { CLUSTER_NAME, SHARDS_MAX } from "../routing/topology/cluster-config.ts";
import { corsOrigins, rootToken, scopedTokens, signingKey } from "./access.ts";
import {
  incarnation,
  readReplicaRegions,
  region,
  regionList,
  regionWeights,
  replicaCount,
  standbyRegion,
  weightList,
} from "./cluster.ts";
import { choice, decimal, type Kind, matching, optional, whole } from "./kinds.ts";
import { namespaceSettings } from "./namespaces.ts";
import { NEAR_CACHE_AGE_MS_MAX } from "./near-cache-age.ts";
import { addressRanges, hostList, originUrl, proxyRules } from "./proxy.ts";
import { collectorUrl, headerPairs, secureUrl } from "./telemetry.ts";
import { DEFAULT_TIMING } from "./timing.ts";

export interface Setting<T = unknown> {
  readonly kind: Kind<T>;
  /**
   * The default, as text, for an absent or empty variable. If it is empty too, the kind or the code that uses the
   * setting decides.
   */
  readonly usual: string;
  /**
   * Which side uses the setting. The edge checks all settings, so that a mistake is reported before any object is
   * called.
   */
  readonly reader: "edge" | "object" | "both";
  /** Marks a secret, which is set with `wrangler secret put`. Messages never quote its value. */
  readonly isSecret?: true;
  /** Describes the setting in one sentence. */
  readonly help: string;
}

const OFF = Number.POSITIVE_INFINITY;

const consistency: Kind<Consistency> = {
  expected: `strong, session, bounded=<0 to ${BOUND_MS_MAX}> or eventual`,
  read: (text) => {
    const read = parseConsistency(text);
    return read.ok ? read : { ok: false };
  },
};

export const SETTINGS = {
  HALO_TOKEN: {
    kind: rootToken,
    usual: "",
    reader: "edge",
    isSecret: true,
    help: "The root token, which may do everything: a long random text, as `openssl rand -base64 32` prints it.",
  },
  HALO_TOKEN_PREVIOUS: {
    kind: rootToken,
    usual: "",
    reader: "edge",
    isSecret: true,
    help: "The old root token, which stays valid while clients move to the new one.",
  },
  HALO_TOKENS: {
    kind: optional(scopedTokens),
    usual: "",
    reader: "edge",
    isSecret: true,
    help: "Tokens with limited rights, as hashes; `npx halo-cache token new` creates the entries.",
  },
  HALO_SIGNING_KEY: {
    kind: optional(signingKey),
    usual: "",
    reader: "edge",
    isSecret: true,
    help: "The key that signed tokens and signed URLs are checked with.",
  },
  HALO_SIGNING_KEY_PREVIOUS: {
    kind: optional(signingKey),
    usual: "",
    reader: "edge",
    isSecret: true,
    help: "The old signing key, which stays valid while signers move to the new one.",
  },
  HALO_CORS_ORIGINS: {
    kind: corsOrigins,
    usual: "",
    reader: "edge",
    help: "Origins whose pages may use /v1 in a browser; empty: none.",
  },
  HALO_CLUSTER: {
    kind: matching(CLUSTER_NAME, "1 to 32 lower-case letters, digits or hyphens"),
    usual: "halo",
    reader: "both",
    help: "The cluster's name, which is part of every object's name: another name is another, empty cluster.",
  },
  HALO_SHARDS: {
    kind: whole({ min: 1, max: SHARDS_MAX }),
    usual: "4",
    reader: "both",
    help: "Shards of a new cluster; a running one gets more with `npx halo-cache shard add`.",
  },
  HALO_REPLICAS: {
    kind: replicaCount,
    usual: "3",
    reader: "both",
    help: "Replicas of each shard: three survive one failure, five survive two.",
  },
  HALO_HOME: {
    kind: region,
    usual: "weur",
    reader: "both",
    help: "The region where a new cluster lives; `npx halo-cache home move` moves a running one.",
  },
  HALO_PLACEMENT: {
    kind: choice(PLACEMENTS),
    usual: "home",
    reader: "both",
    help: "`home`: all replicas live in HALO_HOME; `spread`: one does, the others in the nearest regions.",
  },
  HALO_REGIONS: {
    kind: regionList,
    usual: "",
    reader: "both",
    help: "The location hint of each replica, in place of HALO_HOME and HALO_PLACEMENT; empty: those two decide.",
  },
  HALO_WEIGHTS: {
    kind: weightList,
    usual: "",
    reader: "both",
    help: "The share of the keys that each shard gets; empty: all get the same.",
  },
  HALO_READ_REPLICAS: {
    kind: readReplicaRegions,
    usual: "auto",
    reader: "object",
    help: "Regions far from the replicas that get read replicas: those that read often (auto), none, or these.",
  },
  HALO_STANDBY: {
    kind: standbyRegion,
    usual: "auto",
    reader: "both",
    help: "The region of the standby, a copy of each shard that survives the loss of the home: the nearest (auto), one, or off.",
  },
  HALO_STANDBY_SECONDS: {
    kind: whole({ unit: "seconds", min: 1, max: 3_600 }),
    usual: "60",
    reader: "both",
    help: "How far the standby may be behind; the leader sends it what is new a little more often.",
  },
  HALO_INCARNATION: {
    kind: incarnation,
    usual: "1",
    reader: "both",
    help: "Rises when a lost home is given up; only `npx halo-cache recover` changes it, and it must never fall.",
  },
  HALO_DEFAULT_CONSISTENCY: {
    kind: consistency,
    usual: "strong",
    reader: "edge",
    help: "The consistency level of reads that name none.",
  },
  HALO_DEADLINE_MS: {
    // Less than 500 is too short for an election. Above 30,000 the platform's own limits apply first.
    kind: whole({ unit: "milliseconds", min: 500, max: 30_000 }),
    usual: "5000",
    reader: "edge",
    help: "How long the edge tries before it gives up on a request.",
  },
  HALO_BALANCE: {
    kind: choice(BALANCE_POLICIES),
    usual: DEFAULT_BALANCE_POLICY,
    reader: "edge",
    help: "How the edge chooses among replicas that may all answer, unless the request or its namespace names a policy.",
  },
  HALO_REGION_WEIGHTS: {
    kind: regionWeights,
    usual: "",
    reader: "edge",
    help: "The share of each region under the policy weighted-round-robin; a region that is not named has the weight 1.",
  },
  HALO_NAMESPACES: {
    kind: optional(namespaceSettings),
    usual: "",
    reader: "both",
    help: "Lifetimes, limits and quotas of namespaces by name.",
  },
  HALO_ORIGIN: {
    kind: optional(originUrl),
    usual: "",
    reader: "both",
    help: "Makes the Worker a public caching proxy for this server; empty: it is none.",
  },
  HALO_ORIGIN_HOSTS: {
    kind: hostList,
    usual: "",
    reader: "edge",
    help: "Hosts on which the proxy has all paths, while Halo has the other hosts; empty: they share every host.",
  },
  HALO_ORIGIN_RULES: {
    kind: optional(proxyRules),
    usual: "",
    reader: "edge",
    help: "Lifetimes, tags and headers of the proxy by path; the first rule that matches applies.",
  },
  HALO_ORIGIN_TIMEOUT_MS: {
    kind: whole({ unit: "milliseconds", min: 100, max: 300_000 }),
    // Shorter than the right to load a response, so that the waiting callers learn of the failure.
    usual: "20000",
    reader: "edge",
    help: "How long the proxy waits for the headers of the origin's response.",
  },
  HALO_TRUSTED_PROXIES: {
    kind: addressRanges,
    usual: "",
    reader: "edge",
    help: "Load balancers in front of the proxy, whose X-Forwarded-* headers it believes; empty: none.",
  },
  HALO_NEAR_CACHE_MS: {
    kind: whole({ unit: "milliseconds", min: 0, max: NEAR_CACHE_AGE_MS_MAX }),
    // With this age, each isolate reads a hot key from its replicas only twice a second.
    usual: "500",
    reader: "edge",
    help: "How old an edge's copy of a hot key may be when it answers an `eventual` read; 0: edges keep no copies.",
  },
  HALO_HOT_KEY_PER_SECOND: {
    kind: whole({ unit: "accesses a second", min: 1, max: 100_000, zero: { means: "never", value: OFF } }),
    // A tenth of the requests per second that the platform lets one object serve.
    usual: "100",
    reader: "object",
    help: "A key is hot once one replica gets this many reads or writes of it per second.",
  },
  HALO_REPLICA_REQUESTS_PER_SECOND: {
    kind: whole({ unit: "requests a second", min: 1, max: 100_000, zero: { means: "no limit", value: OFF } }),
    usual: "0",
    reader: "both",
    help: "Above this rate a replica refuses requests, those of low `Priority` first; 800 stays below the platform's own limit.",
  },
  HALO_STORAGE_BYTES_MAX: {
    kind: whole({ unit: "bytes", min: STORAGE_BYTES_MIN, max: STORAGE_BYTES_LIMIT }),
    usual: String(STORAGE_BYTES_MAX_DEFAULT),
    reader: "object",
    help: "What one replica may store; above 98 % of it, values are evicted.",
  },
  HALO_REPLACE_AFTER_SECONDS: {
    // The shortest time, one minute, is longer than a deploy, a restart or a move of an object by the platform.
    kind: whole({ unit: "seconds", min: 60, max: 7 * 86_400, zero: { means: "never", value: 0 } }),
    usual: "0",
    reader: "edge",
    help: "A replica is replaced if no sweep has reached it for this long.",
  },
  HALO_LEASE_MS: {
    kind: whole({ unit: "milliseconds", min: 100, max: 10_000 }),
    usual: String(DEFAULT_TIMING.leaseMs),
    reader: "object",
    help: "How long a leader's lease lasts; election timeouts keep their proportion to it.",
  },
  HALO_HEARTBEAT_MS: {
    kind: optional(whole({ unit: "milliseconds", min: 1, max: 5_000 })),
    usual: "",
    reader: "object",
    help: "How soon a leader repeats a message, or sends a needed heartbeat, at most half the lease; empty: a quarter of it.",
  },
  HALO_QUIESCE_MS: {
    kind: whole({ unit: "milliseconds", min: 500, max: 3_600_000 }),
    usual: String(DEFAULT_TIMING.quiesceAfterMs),
    reader: "object",
    help: "After this long with few or no requests, the replicas of a shard stop their timers.",
  },
  HALO_SLOW_MS: {
    kind: whole({ unit: "milliseconds", min: 1, max: 60_000, zero: { means: "never", value: OFF } }),
    // Longer than several round trips to a distant region, and shorter than an election.
    usual: "500",
    reader: "both",
    help: "Requests that take longer than this appear in the slow log.",
  },
  HALO_SERVER_TIMING: {
    kind: choice(["on", "off"]),
    usual: "on",
    reader: "both",
    help: "Whether replies report in `Server-Timing` how long each step took.",
  },
  HALO_TRACE_SAMPLE: {
    kind: optional(decimal({ min: 0, max: 1 })),
    usual: "",
    reader: "both",
    help: "The share of requests without a trace for which a new trace begins; empty: no tracing at all.",
  },
  HALO_OTLP_URL: {
    kind: optional(collectorUrl),
    usual: "",
    reader: "both",
    help: "URL of the OpenTelemetry collector, without /v1/metrics or /v1/traces; empty: nothing is sent.",
  },
  HALO_OTLP_HEADERS: {
    kind: headerPairs,
    usual: "",
    reader: "both",
    isSecret: true,
    help: "Headers of each request to the collector, such as its token.",
  },
  HALO_OTLP_INTERVAL_SECONDS: {
    kind: decimal({ unit: "seconds", min: 1, max: 3_600 }),
    usual: "60",
    reader: "both",
    help: "How often an isolate that has served requests pushes its metrics.",
  },
  HALO_COLO_URL: {
    kind: optional(secureUrl),
    usual: "",
    reader: "object",
    help: "A page like https://cloudflare.com/cdn-cgi/trace, from which objects learn their data centre; empty: they do not.",
  },
} as const satisfies Readonly<Record<string, Setting>>;
