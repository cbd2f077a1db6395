// Pure. HALO_HOME, and the settings of each home that it lists.

import { clusterOfHome, type Home, type HomeEntry, type HomeList, regionOfHome } from "../routing/regions/homes.ts";
import { REGIONS } from "../routing/regions/region.ts";
import { FIRST_INCARNATION } from "../routing/topology/incarnation.ts";
import { choice, type Kind, type Read } from "./kinds.ts";

const region = choice(REGIONS);

/** Entries such as `weur` or `weur:eeur`, separated by commas. The second form says where a home has moved to. */
export const homeList: Kind<HomeList> = {
  expected: `one of ${REGIONS.join(", ")}, or a comma-separated list of different ones, each with an optional :<region>`,
  summary: "comma-separated <home>[:<region>]",
  read: (text): Read<HomeList> => {
    const entries: HomeEntry[] = [];
    for (const item of text.split(",")) {
      const [name = "", place = name, ...more] = item.split(":").map((part) => part.trim());
      const [home, placed] = [region.read(name), region.read(place)];
      if (!home.ok || !placed.ok || more.length > 0) return { ok: false };
      if (entries.some((entry) => entry.home === home.value)) return { ok: false };
      entries.push({ home: home.value, region: placed.value });
    }
    const [first, ...others] = entries;
    return first === undefined ? { ok: false } : { ok: true, value: [first, ...others] };
  },
};

/**
 * Returns the settings for the cluster of `home`. If `home` is undefined, returns the deployment's settings, which
 * apply to the main home. Only the main home has a standby and read replicas, so no other home can be recovered.
 */
export function settingsOfHome<S extends { readonly HALO_CLUSTER: string; readonly HALO_HOME: HomeList }>(
  settings: S,
  home: Home | undefined,
): S {
  if (home === undefined) return settings;
  return {
    ...settings,
    HALO_CLUSTER: clusterOfHome(settings.HALO_CLUSTER, home),
    HALO_HOME: [{ home, region: regionOfHome(settings.HALO_HOME, home) }],
    HALO_INCARNATION: FIRST_INCARNATION,
    HALO_STANDBY: "off",
    HALO_READ_REPLICAS: [],
  };
}
