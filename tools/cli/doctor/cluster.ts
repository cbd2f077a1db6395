// Pure. Checks a running cluster by its own reports.

import type { ClusterConfig } from "../../../routing/topology/cluster-config.ts";
import type { ClusterView, ReplicaView } from "../../../worker/admin/admin-schemas.ts";
import { shardStatus } from "../shared/shard-status.ts";
import { formatBytes, formatDuration, formatSlots, plural } from "../terminal/units.ts";
import { shardNames, slotsOf, waitingText } from "../view.ts";
import { type Check, fail, pass, skip, warn } from "./check.ts";
import { checkHome, checkPlacement, type PlacementSettings } from "./placement.ts";
import { checkIncarnation, checkStandby } from "./standby.ts";

export interface ClusterFindings {
  readonly view: ClusterView;
  /** When this machine requested the view, on its own clock. */
  readonly askedMs: number;
  /** When the view arrived, on the same clock. */
  readonly answeredMs: number;
  /** The last sweep. Undefined: there was none. Null: the Directory did not answer. */
  readonly healthCheck: { readonly atMs: number } | undefined | null;
  /** The configuration on this machine. Undefined: there is none, or it is invalid. */
  readonly local: LocalConfig | undefined;
  readonly localVersion: string;
}

export interface LocalConfig {
  readonly cluster: ClusterConfig;
  readonly placement: PlacementSettings;
  readonly hasHealthCheck: boolean;
  readonly storageBytesMax: number;
}

/**
 * The clock difference from which the check warns. Such a difference also shifts the expiry of certificates, signed
 * tokens and keys.
 */
const SKEW_WARN_MS = 2_000;
const SKEW_FAIL_MS = 30_000;
/**
 * The age from which the last sweep is too old. The cron trigger in wrangler.toml starts a sweep every ten minutes, so
 * two were missed.
 */
const HEALTH_CHECK_AGE_MS_MAX = 30 * 60_000;
/** The lag from which the check warns, in log entries. Even under load, a healthy follower lags by less. */
const LAG_WARN = 1_000;
const CAPACITY_WARN = 0.9;

export function checkCluster(findings: ClusterFindings): Check[] {
  return [
    checkVersion(findings),
    checkShape(findings),
    checkHome(findings.view, findings.local?.placement),
    checkPlacement(findings.view),
    checkReplication(findings.view),
    checkStandby(findings.view),
    ...checkIncarnation(findings.view, findings.local?.cluster),
    ...checkReplicas(findings.view),
    checkLag(findings.view),
    checkOwnership(findings.view),
    checkMoves(findings.view),
    checkBackground(findings.view),
    checkHealthCheck(findings),
    checkCapacity(findings),
    checkClock(findings),
  ];
}

function checkVersion({ view, localVersion }: ClusterFindings): Check {
  if (view.version === localVersion) return pass("version", view.version);
  const text = `the deployment is ${view.version}, this command is ${localVersion}`;
  return warn("version", text, "deploy again, or install the version that is deployed");
}

function checkShape({ view, local }: ClusterFindings): Check {
  const name = "shape";
  const { epoch, shards } = view;
  if (local === undefined) return skip(name, "no local configuration to compare with");
  const { cluster } = local;
  if (view.cluster !== cluster.cluster) {
    const text = `the deployment is the cluster "${view.cluster}", HALO_CLUSTER here is "${cluster.cluster}"`;
    return fail(name, text, "the next deploy from here would start an empty cluster: put the name back");
  }
  if (epoch > 0)
    return pass(
      name,
      `epoch ${epoch}: kept by the Directory; the variables describe epoch 0, and stay as they were then`,
    );
  const counts = new Set(shards.map(({ replicas }) => replicas.length));
  const differences = [
    shards.length === cluster.weights.length
      ? ""
      : `${plural(shards.length, "shard")}, HALO_SHARDS here is ${cluster.weights.length}`,
    counts.size === 1 && counts.has(cluster.replicas)
      ? ""
      : `a replica count of ${[...counts].join(" or ")}, HALO_REPLICAS here is ${cluster.replicas}`,
    shards.every(({ weight }, at) => weight === cluster.weights[at])
      ? ""
      : "weights that HALO_WEIGHTS here does not give it",
  ].filter((text) => text !== "");
  if (differences.length === 0) return pass(name, "epoch 0, as the variables say");
  const advice =
    "put the variables back, and change a cluster that holds data with `npx halo-cache shard` and `npx halo-cache replica`";
  return fail(name, `the cluster has ${differences.join("; ")}`, advice);
}

function checkReplication({ underReplicated }: ClusterView): Check {
  const name = "replication";
  if (underReplicated.length === 0) return pass(name, "every listed replica votes");
  const text = underReplicated.map(({ shard, missing }) => `shard ${shard} lacks ${missing.join(", ")}`).join("; ");
  return fail(
    name,
    text,
    "wait if it was just placed or deployed; otherwise `npx halo-cache replica replace <shard> <replica>`",
  );
}

function checkReplicas({ shards }: ClusterView): Check[] {
  const replicas = shards.flatMap((shard) => shard.replicas);
  const dead = replicas.filter(({ health }) => health === "dead");
  const suspected = replicas.filter(({ health }) => health === "suspect");
  const alive = replicas.length - dead.length - suspected.length;
  const advice =
    "`npx halo-cache replica replace <shard> <replica>` if it stays so; the sweep does it after HALO_REPLACE_AFTER_SECONDS";
  const health =
    dead.length > 0
      ? fail("replicas", `${alive} of ${replicas.length} are well; dead: ${dead.map(described).join("; ")}`, advice)
      : suspected.length > 0
        ? warn(
            "replicas",
            `${alive} of ${replicas.length} are well; in doubt: ${suspected.map(described).join("; ")}`,
            advice,
          )
        : pass("replicas", `all ${replicas.length} answer`);
  const headless = shards.filter((shard) => shardStatus(shard) === "no leader");
  const sleeping = shards.filter((shard) => shardStatus(shard) === "quiescent");
  const leaders =
    headless.length > 0
      ? fail(
          "leaders",
          `none in ${shardNames(headless)}`,
          "an election takes under a second: ask again, and look at `npx halo-cache status --replicas`",
        )
      : pass(
          "leaders",
          sleeping.length === 0
            ? "every shard has one"
            : `${sleeping.length} of ${plural(shards.length, "shard")} quiescent until the next request`,
        );
  return [health, leaders];
}

function described({ name, error }: ReplicaView): string {
  return error === null ? name : `${name} (${error})`;
}

function checkLag({ shards }: ClusterView): Check {
  const behind = shards.flatMap(({ replicas }) => replicas).filter(({ lag }) => lag !== null && lag > LAG_WARN);
  if (behind.length === 0) return pass("lag", `no follower is more than ${LAG_WARN} entries behind`);
  const text = behind.map(({ name, lag }) => `${name} is ${lag} entries behind`).join("; ");
  return warn(
    "lag",
    text,
    "watch it with `npx halo-cache top`: it should shrink; if not, the replica is overloaded or far away",
  );
}

function checkOwnership({ ownership }: ClusterView): Check {
  const name = "slot ownership";
  if (ownership === undefined) return pass(name, "the logs of the shards that answer agree with the topology");
  const { unowned, conflicting } = ownership;
  const findings = [
    ...(unowned.length === 0 ? [] : [`not owned by the listed shard: ${formatSlots(unowned)}`]),
    ...(conflicting.length === 0 ? [] : [`owned by another shard: ${formatSlots(conflicting)}`]),
  ];
  const advice = "run this again if slots have just moved; if it stays so, export the data and report it as a bug";
  return fail(name, findings.join("; "), advice);
}

function checkMoves({ moves }: ClusterView): Check {
  const pending = slotsOf(moves.pending);
  const cancelled = slotsOf(moves.cancelled);
  if (pending + cancelled === 0) return pass("moves", "no slots move");
  const waiting = waitingText(moves);
  if (waiting !== undefined) {
    const remedy = "raise HALO_STORAGE_BYTES_MAX, add a shard, or `npx halo-cache shard cancel`";
    return warn("moves", `a target has no room: ${waiting}`, remedy);
  }
  const text = `${plural(pending, "slot")} to move, ${cancelled} of cancelled moves to be confirmed`;
  return warn(
    "moves",
    text,
    "`npx halo-cache top` shows the progress; `npx halo-cache shard cancel` cancels the moves",
  );
}

function checkBackground({ background }: ClusterView): Check {
  if (!background.paused) return pass("background", "runs");
  return warn("background", "background work is paused", "`npx halo-cache resume` when the reason is gone");
}

function checkHealthCheck({ healthCheck, local, view }: ClusterFindings): Check {
  const name = "last sweep";
  if (healthCheck === null)
    return warn(name, "the Directory did not say", "ask again; the Directory may be restarting");
  if (local !== undefined && !local.hasHealthCheck) return skip(name, "none is planned");
  if (healthCheck === undefined)
    return warn(
      name,
      "there was none yet",
      "it comes within ten minutes of a deploy, if a cron trigger is set and `scheduled` in the entry file calls Halo",
    );
  const ageMs = view.atMs - healthCheck.atMs;
  if (ageMs <= HEALTH_CHECK_AGE_MS_MAX) return pass(name, `${formatDuration(Math.max(0, ageMs))} ago`);
  return warn(
    name,
    `${formatDuration(ageMs)} ago`,
    "are the cron triggers of the deployment there? See the Worker's logs",
  );
}

function checkCapacity({ view, local }: ClusterFindings): Check {
  const name = "capacity";
  if (local === undefined) return skip(name, "no local configuration with a storage limit");
  const fullest = Math.max(0, ...view.shards.map(({ bytes }) => bytes));
  const text = `the fullest shard holds ${formatBytes(fullest)} of ${formatBytes(local.storageBytesMax)}`;
  if (fullest <= CAPACITY_WARN * local.storageBytesMax) return pass(name, text);
  return warn(
    name,
    `${text}: it evicts, or soon will`,
    "`npx halo-cache shard add`, or a larger HALO_STORAGE_BYTES_MAX",
  );
}

function checkClock({ view, askedMs, answeredMs }: ClusterFindings): Check {
  // The view has the edge's clock at some time between request and reply. Only a time outside that interval shows a
  // difference.
  const skewMs = Math.max(askedMs - view.atMs, view.atMs - answeredMs, 0);
  const advice = "set this machine's clock (NTP)";
  const text = `${formatDuration(skewMs)} apart from the edge's`;
  if (skewMs > SKEW_FAIL_MS) return fail("clock", text, advice);
  if (skewMs > SKEW_WARN_MS) return warn("clock", text, advice);
  return pass("clock", "agrees with the edge's");
}
