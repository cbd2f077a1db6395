// Draws the variables of a deployment. The table has a row for each setting, so a new one does not compile without one.

import { PLANS } from "../../../common/plan-limits.ts";
import { BALANCE_POLICIES } from "../../../routing/balancing/balance-policy.ts";
import { PLACEMENTS } from "../../../routing/regions/home.ts";
import { JURISDICTIONS } from "../../../routing/regions/jurisdiction.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import { REPLICA_COUNTS } from "../../../routing/topology/cluster-config.ts";
import { STANDBY_REGIONS } from "../../../routing/topology/standby.ts";
import { readSettings, type SettingName } from "../../../settings/read.ts";
import { TOKEN, type Variables } from "../../support/platform/deployment.ts";
import type { SeededRandom } from "../../support/random.ts";

interface Drawn {
  /** An empty text selects the default. */
  readonly draw: (random: SeededRandom) => string | number;
  /** The share of runs that draw it. The others have the default. */
  readonly share: number;
  /** Whether an edit would start another cluster, or change what the checkers expect. */
  readonly isFixed?: true;
}

const among = (values: readonly (string | number)[], share = 0.3): Drawn => ({ draw: (r) => r.pick(values), share });
const fixed = (drawn: Drawn): Drawn => ({ ...drawn, isFixed: true });
const regions = (random: SeededRandom, count: number) => random.shuffled(STANDBY_REGIONS).slice(0, count);

/** A text says why the setting is not drawn here. */
const DRAWS: Readonly<Record<SettingName, Drawn | string>> = {
  HALO_TOKEN: fixed(among([TOKEN], 1)),
  HALO_TOKEN_PREVIOUS: "workloads/access.ts",
  HALO_TOKENS: "workloads/access.ts",
  HALO_SIGNING_KEY: "Node verifies signatures on other threads, in an order that no seed determines.",
  HALO_SIGNING_KEY_PREVIOUS: "See HALO_SIGNING_KEY.",
  HALO_CORS_ORIGINS: among(["https://app.test"]),
  HALO_CLUSTER: fixed(among(["shop", "a-1"])),
  HALO_SHARDS: among(["1", "2", "1-2", "1-2", "1-3", "2-3", "2-3", "1-4"], 1),
  HALO_REPLICAS: among([...REPLICA_COUNTS, 1, 3, 3, 3], 1),
  HALO_JURISDICTION: fixed(among(JURISDICTIONS, 0.4)),
  HALO_HOME: fixed({ draw: (random) => regions(random, random.pick([1, 1, 1, 1, 2, 2, 3])).join(), share: 1 }),
  HALO_PLACEMENT: fixed(among(PLACEMENTS)),
  HALO_READ_REPLICAS: { draw: (random) => random.pick(["none", regions(random, 5).join()]), share: 0.5 },
  HALO_STANDBY: { draw: (random) => random.pick(["off", "auto", random.pick(STANDBY_REGIONS)]), share: 0.5 },
  HALO_STANDBY_SECONDS: among([1, 10, 120]),
  HALO_INCARNATION: "interludes.ts",
  HALO_DEFAULT_CONSISTENCY: fixed(among(["eventual", "bounded=0", "bounded=2000"])),
  HALO_DEADLINE_MS: among([3_000, 5_500]),
  HALO_BALANCE: among(BALANCE_POLICIES, 0.6),
  HALO_REGION_WEIGHTS: { draw: (random) => REGIONS.map((name) => `${name}=${random.below(4)}`).join(), share: 0.3 },
  HALO_NAMESPACES: "Each workload adds its own namespaces.",
  HALO_KV: "It replaces the methods of workerd's own KV class.",
  HALO_ORIGIN: "workloads/responses.ts",
  HALO_ORIGIN_HOSTS: "workloads/responses.ts",
  HALO_ORIGIN_RULES: "workloads/responses.ts",
  HALO_ORIGIN_NEAR: "workloads/responses.ts",
  HALO_ORIGIN_TIMEOUT_MS: "workloads/responses.ts",
  HALO_ORIGIN_FALLBACK_MS: "workloads/responses.ts",
  HALO_TRUSTED_PROXIES: among(["10.0.0.0/8"]),
  HALO_REPLICA_REQUESTS_PER_SECOND: among([1_000], 0.2),
  HALO_PLAN: fixed(among(PLANS, 0.5)),
  HALO_STORAGE_BYTES_MAX: fixed(among([2 ** 26, 2 ** 32])),
  HALO_LEASE_MS: fixed(among([400, 1_000], 0.2)),
  HALO_QUIESCE_MS: among([500, 2_000, 12_000], 0.4),
  HALO_SLOW_MS: among([0, 50]),
  HALO_SERVER_TIMING: among(["on", "off"]),
  HALO_COLO_URL: "The simulated platform has only the default page.",
};

const DRAWN = Object.entries(DRAWS).filter((row): row is [string, Drawn] => typeof row[1] !== "string");

export const EDITABLE_SETTINGS = DRAWN.filter(([, { isFixed }]) => !isFixed).map(([name]) => name as SettingName);

/** Draws until Halo accepts the combination. */
export function drawVariables(random: SeededRandom): Variables {
  for (;;) {
    const chosen = DRAWN.filter(([, { share }]) => random.chance(share));
    const variables = Object.fromEntries(chosen.map(([name, { draw }]) => [name, String(draw(random))]));
    if (readSettings(variables).ok) return variables;
  }
}

/** Draws a new value for one setting. The edit is empty if Halo would refuse it beside `variables`. */
export function drawEdit(random: SeededRandom, variables: Variables, name: SettingName): Variables {
  const edit = { [name]: String((DRAWS[name] as Drawn).draw(random)) };
  return readSettings({ ...variables, HALO_STORAGE_BYTES_MAX: "", ...edit }).ok ? edit : {};
}
