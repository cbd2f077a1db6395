// Pure. Checks where the replicas are: whether the variables on this machine say the same, and whether voters of one
// shard can fail together.

import { homeOf, isSpread } from "../../routing/regions/home.ts";
import { homeListText, homeOfCluster } from "../../routing/regions/homes.ts";
import type { Region } from "../../routing/regions/region.ts";
import { homeSettingAfterMove } from "../../routing/topology/main-home.ts";
import type { Settings } from "../../settings/read.ts";
import type { ClusterView, ShardView } from "../../worker/admin/admin-schemas.ts";
import type { HomeRow } from "../homes.ts";
import { PLACEMENT_ADVICE, shardNames, sharedMajorityText, UNKNOWN_DATA_CENTRES } from "../view.ts";
import { type Check, fail, pass, skip, warn } from "./check.ts";

export type PlacementSettings = Pick<Settings, "HALO_HOME" | "HALO_PLACEMENT"> &
  Partial<Pick<Settings, "HALO_JURISDICTION">>;

const EDIT_MOVES_NOTHING = "only `npx halo-cache home move` changes the region";

/**
 * Turns the check `home` into a warning if the deployed HALO_HOME has the wrong name for the main home. The local
 * settings may not show that mistake.
 */
export function withDeployedHome(check: Check, main: HomeRow | undefined): Check {
  if (main?.listedAs === undefined || check.name !== "home" || ["warn", "fail"].includes(check.verdict)) return check;
  const text = `the main home is ${main.home}, but the deployed HALO_HOME names ${main.listedAs}`;
  return warn(check.name, text, `${EDIT_MOVES_NOTHING}; deploy HALO_HOME with the name ${main.home}`);
}

/**
 * Checks that the replicas run where the local settings say. `settings` is undefined if they are missing or invalid.
 */
export function checkHome({ cluster, shards, mainHome }: ClusterView, settings: PlacementSettings | undefined): Check {
  const name = "home";
  const replicas = shards.flatMap((shard) => shard.replicas);
  const used = new Set(replicas.map(({ region }) => region));
  const places = [...used].join(", ");
  if (settings === undefined) return skip(name, `the voters run in ${places}; no local configuration to compare with`);
  const { HALO_HOME: homes, HALO_PLACEMENT: placement } = settings;
  const other = homeOfCluster(cluster);
  const entry = other === undefined ? homes[0] : homes.find(({ home }) => home === other);
  if (entry === undefined) {
    const text = `the voters run in ${places}, but the local HALO_HOME does not list ${other}`;
    return warn(name, text, "after the next deployment, no request, purge or backup reaches it; list it to keep it");
  }
  const actual = homeSettingAfterMove({ cluster, mainHome }, homes, homeOf(replicas) as Region);
  if (other === undefined && mainHome !== undefined && mainHome !== entry.home) {
    const text = `the main home is ${mainHome} and runs in ${places}, but HALO_HOME begins with ${entry.home}`;
    if (homes.length === 1) return warn(name, text, `${EDIT_MOVES_NOTHING}; set HALO_HOME to ${actual}`);
    return fail(name, text, `Halo refuses this list; set HALO_HOME to ${actual}`);
  }
  const home = entry.region;
  const isSingle = shards.every((shard) => shard.replicas.length === 1);
  if (placement === "spread" && !isSingle) {
    const isThere = shards.every((shard) => shard.replicas.some(({ region }) => region === home));
    if (isSpread(shards) && isThere) return pass(name, `the voters are spread over ${places}`);
    const text = `HALO_PLACEMENT is spread around ${home}, but the voters run in ${places}`;
    return warn(name, text, `\`npx halo-cache home move ${home} --spread\`, or correct HALO_HOME and HALO_PLACEMENT`);
  }
  if (isSpread(shards)) {
    const text = `HALO_PLACEMENT is home, but the voters are spread over ${places}`;
    return warn(name, text, `\`npx halo-cache home move ${home}\`, or set HALO_PLACEMENT to spread`);
  }
  if (homeOf(replicas) === home) return pass(name, `the voters run in ${places}`);
  return warn(
    name,
    `HALO_HOME is ${homeListText(homes)}, but the voters run in ${places}`,
    `\`npx halo-cache home move ${home}\`, or set HALO_HOME to ${actual}`,
  );
}

/**
 * Checks that the next deployment from this machine would keep the cluster's jurisdiction. Returns no check if neither
 * the cluster nor the local settings have a jurisdiction.
 */
export function checkJurisdiction({ jurisdiction }: ClusterView, settings: PlacementSettings | undefined): Check[] {
  const name = "jurisdiction";
  const local = settings === undefined ? jurisdiction : settings.HALO_JURISDICTION;
  if (local === jurisdiction) return local === undefined ? [] : [pass(name, `all objects are restricted to ${local}`)];
  const text = `the deployed HALO_JURISDICTION is ${jurisdiction ?? "unset"}, but the local one is ${local ?? "unset"}`;
  return [fail(name, text, "the next deployment would start an empty cluster: revert the change, or export first")];
}

export function checkPlacement({ shards }: ClusterView): Check {
  const name = "placement";
  const isUnknown = shards.some(({ replicas }) => replicas.length > 1 && replicas.some(({ colo }) => colo === null));
  const together = shards.filter(sharesIsolate);
  if (together.length > 0) {
    const text = `voters of ${shardNames(together)} share an isolate, so they can fail together`;
    const byHand = "run `npx halo-cache replica replace <shard> <replica> --region <near>`";
    return warn(name, text, isUnknown ? byHand : `${PLACEMENT_ADVICE}; if this persists, ${byHand}`);
  }
  const shared = sharedMajorityText(shards);
  if (shared !== undefined) return warn(name, shared, PLACEMENT_ADVICE);
  const single = shards.filter(({ replicas }) => replicas.length === 1);
  // A single replica causes no warning, because the free plan allows only one.
  if (single.length > 0) return skip(name, `there is no failover with one replica, as in ${shardNames(single)}`);
  if (isUnknown) return pass(name, `no voters are known to share an isolate; ${UNKNOWN_DATA_CENTRES}`);
  return pass(name, "no voters of a shard share an isolate, and no majority shares a data centre");
}

function sharesIsolate({ replicas }: ShardView): boolean {
  const isolates = replicas.flatMap(({ isolate }) => isolate ?? []);
  return new Set(isolates).size < isolates.length;
}
