// Pure. All settings of a deployment, one row each. The edge, the objects, `halo-cache doctor`, `halo-cache init` and local
// clusters read this table. `npm run generate` writes docs/operate/settings.md and the descriptions in package.json
// from it.
//
// To add a setting, add a row here, name it in a section of tools/scripts/settings-page.ts, and use it.

import { BOUND_MS_MAX, type Consistency, parseConsistency } from "../common/http/consistency.ts";
import { STORAGE_BYTES_LIMIT, STORAGE_BYTES_MAX_DEFAULT, STORAGE_BYTES_MIN } from "../common/keys/budget.ts";
import { PLANS } from "../common/plan-limits.ts";
import { DEFAULT_TIMING } from "../common/time/replica-timing.ts";
import { BALANCE_POLICIES, DEFAULT_BALANCE_POLICY } from "../routing/balancing/balance-policy.ts";
import { PLACEMENTS } from "../routing/regions/home.ts";
import { JURISDICTIONS } from "../routing/regions/jurisdiction.ts";
import { CLUSTER_NAME } from "../routing/topology/cluster-config.ts";
import { corsOrigins, rootToken, scopedTokens, signingKey } from "./access.ts";
import { incarnation, readReplicaRegions, regionWeights, replicaCount, shardRange, standbyRegion } from "./cluster.ts";
import { homeList } from "./homes.ts";
import { choice, integer, type Kind, matching, optional, secureUrl } from "./kinds.ts";
import { kvReplacements } from "./kv-replacements.ts";
import { namespaceSettings } from "./namespaces.ts";
import { addressRanges, hostList, originUrl, proxyRules } from "./proxy.ts";

export interface Setting<T = unknown> {
  readonly kind: Kind<T>;
  /**
   * The text that is used if the variable is absent or empty. If this text is empty too, the setting's `kind`, or the
   * code that uses the setting, decides what that means.
   */
  readonly default: string;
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
  expected: `strong, bounded=<0 to ${BOUND_MS_MAX}> or eventual`,
  read: (text) => {
    const read = parseConsistency(text);
    return read.ok ? read : { ok: false };
  },
};

export const SETTINGS = {
  HALO_TOKEN: {
    kind: rootToken,
    default: "",
    reader: "edge",
    isSecret: true,
    help: "Root token with full access.",
  },
  HALO_TOKEN_PREVIOUS: {
    kind: rootToken,
    default: "",
    reader: "edge",
    isSecret: true,
    help: "Previous root token, accepted during rotation.",
  },
  HALO_TOKENS: {
    kind: optional(scopedTokens),
    default: "",
    reader: "edge",
    isSecret: true,
    help: "Hashes and permissions of scoped tokens.",
  },
  HALO_SIGNING_KEY: {
    kind: optional(signingKey),
    default: "",
    reader: "edge",
    isSecret: true,
    help: "Key that verifies signed tokens and URLs.",
  },
  HALO_SIGNING_KEY_PREVIOUS: {
    kind: optional(signingKey),
    default: "",
    reader: "edge",
    isSecret: true,
    help: "Previous signing key, accepted during rotation.",
  },
  HALO_CORS_ORIGINS: {
    kind: corsOrigins,
    default: "",
    reader: "edge",
    help: "Origins allowed to call /v1 from a browser.",
  },
  HALO_CLUSTER: {
    kind: matching(CLUSTER_NAME, "1 to 32 lower-case letters, digits or hyphens"),
    default: "halo",
    reader: "both",
    help: "Cluster name. Changing it starts an empty cluster.",
  },
  HALO_SHARDS: {
    kind: shardRange,
    default: "1-64",
    reader: "both",
    help: "Minimum and maximum number of shards. A single number fixes the size.",
  },
  HALO_REPLICAS: {
    kind: replicaCount,
    default: "3",
    reader: "both",
    help: "Number of replicas per shard.",
  },
  HALO_JURISDICTION: {
    kind: optional(choice(JURISDICTIONS)),
    default: "",
    reader: "both",
    help: "Keeps all objects in a jurisdiction. Changing it starts an empty cluster.",
  },
  HALO_HOME: {
    kind: homeList,
    default: "weur",
    reader: "both",
    help: "Home region of a new cluster. A list gives several homes; the first is the main home, and must keep its name.",
  },
  HALO_PLACEMENT: {
    kind: choice(PLACEMENTS),
    default: "home",
    reader: "both",
    help: "`home` keeps a shard's replicas in the home region. `spread` places them in neighbouring regions.",
  },
  HALO_READ_REPLICAS: {
    kind: readReplicaRegions,
    default: "auto",
    reader: "object",
    help: "Regions that get read replicas. With `auto`, a distant region gets one if it reads often.",
  },
  HALO_STANDBY: {
    kind: standbyRegion,
    default: "auto",
    reader: "both",
    help: "Region of the standby. `auto` picks the one nearest to the home region.",
  },
  HALO_STANDBY_SECONDS: {
    kind: integer({ unit: "seconds", min: 1, max: 3_600 }),
    default: "60",
    reader: "both",
    help: "How far the standby may be behind, in seconds.",
  },
  HALO_INCARNATION: {
    kind: incarnation,
    default: "1",
    reader: "both",
    help: "Counts the recoveries from a lost region. `recover` sets it. Never decrease it.",
  },
  HALO_DEFAULT_CONSISTENCY: {
    kind: consistency,
    default: "strong",
    reader: "edge",
    help: "Default consistency level for reads.",
  },
  HALO_DEADLINE_MS: {
    // Less than 500 is too short for an election. Above 30,000 the platform's own limits apply first.
    kind: integer({ unit: "milliseconds", min: 500, max: 30_000 }),
    default: "5000",
    reader: "edge",
    help: "How long Halo's Worker tries to serve a request before it answers with 503.",
  },
  HALO_BALANCE: {
    kind: choice(BALANCE_POLICIES),
    default: DEFAULT_BALANCE_POLICY,
    reader: "edge",
    help: "Default policy for choosing the replica that serves a weaker read. A replica with a queue of over 100 ms comes last.",
  },
  HALO_REGION_WEIGHTS: {
    kind: regionWeights,
    default: "",
    reader: "edge",
    help: "Weights for weighted-round-robin. Unlisted regions have weight 1.",
  },
  HALO_NAMESPACES: {
    kind: optional(namespaceSettings),
    default: "",
    reader: "both",
    help: "TTLs, limits, quotas and eviction per namespace.",
  },
  HALO_KV: {
    kind: optional(kvReplacements),
    default: "",
    reader: "edge",
    help: "The KV bindings of this Worker that Halo replaces, with their namespace and phase.",
  },
  HALO_ORIGIN: {
    kind: optional(originUrl),
    default: "",
    reader: "both",
    help: "Enables the public reverse proxy for this origin.",
  },
  HALO_ORIGIN_HOSTS: {
    kind: hostList,
    default: "",
    reader: "edge",
    help: "Hosts on which every path is proxied.",
  },
  HALO_ORIGIN_RULES: {
    kind: optional(proxyRules),
    default: "",
    reader: "edge",
    help: "Proxy options by path.",
  },
  HALO_ORIGIN_NEAR: {
    kind: choice(["on", "off"]),
    default: "off",
    reader: "edge",
    help: "Caches each response in the home nearest to its visitor.",
  },
  HALO_ORIGIN_TIMEOUT_MS: {
    kind: integer({ unit: "milliseconds", min: 100, max: 300_000 }),
    // Shorter than the fill lease of a response, so that the waiting callers learn of the failure.
    default: "20000",
    reader: "edge",
    help: "Timeout for the origin's response headers.",
  },
  HALO_ORIGIN_FALLBACK_MS: {
    kind: integer({ unit: "milliseconds", min: 100, max: 30_000 }),
    // Longer than the start of a new Durable Object.
    default: "1750",
    reader: "edge",
    help: "Time that the proxy waits for its cache before it asks the origin.",
  },
  HALO_TRUSTED_PROXIES: {
    kind: addressRanges,
    default: "",
    reader: "edge",
    help: "Load balancers whose X-Forwarded-* headers are trusted.",
  },
  HALO_REPLICA_REQUESTS_PER_SECOND: {
    kind: integer({ unit: "requests a second", min: 1, max: 100_000, zero: { means: "no limit", value: OFF } }),
    default: "0",
    reader: "both",
    help: "Rate above which a replica sheds load. Halo assumes that an object can serve about 1,000.",
  },
  HALO_PLAN: {
    kind: choice(PLANS),
    default: "paid",
    reader: "both",
    help: "Your Workers plan. With `free`, a replica stores at most 448 MiB, and all shards must fit into 5 GB.",
  },
  HALO_STORAGE_BYTES_MAX: {
    kind: integer({ unit: "bytes", min: STORAGE_BYTES_MIN, max: STORAGE_BYTES_LIMIT }),
    default: String(STORAGE_BYTES_MAX_DEFAULT),
    reader: "object",
    help: "Storage budget per replica. Kept data grows the cluster at 70%, and evictable values are evicted at 98%.",
  },
  HALO_LEASE_MS: {
    kind: integer({ unit: "milliseconds", min: 100, max: 10_000 }),
    default: String(DEFAULT_TIMING.leaseMs),
    reader: "object",
    help: "Leader lease duration. Heartbeats and election timeouts scale with it.",
  },
  HALO_QUIESCE_MS: {
    kind: integer({ unit: "milliseconds", min: 500, max: 3_600_000 }),
    default: String(DEFAULT_TIMING.quiesceAfterMs),
    reader: "object",
    help: "Idle time before a shard stops its timers.",
  },
  HALO_SLOW_MS: {
    kind: integer({ unit: "milliseconds", min: 1, max: 60_000, zero: { means: "never", value: OFF } }),
    // Longer than several round trips to a distant region, and shorter than an election.
    default: "500",
    reader: "both",
    help: "Requests that take longer than this enter the slow log.",
  },
  HALO_SERVER_TIMING: {
    kind: choice(["on", "off"]),
    default: "on",
    reader: "both",
    help: "Adds `Server-Timing` to responses.",
  },
  HALO_COLO_URL: {
    kind: optional(secureUrl),
    default: "",
    reader: "both",
    help: "Page that tells objects and the Worker their data centre. On Cloudflare, the default is https://cloudflare.com/cdn-cgi/trace.",
  },
} as const satisfies Readonly<Record<string, Setting>>;
