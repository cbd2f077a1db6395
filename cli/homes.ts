// The homes of a deployment, for the commands that cover all of them.

import { HaloTimeoutError, HaloUnavailableError } from "../client/errors.ts";
import type { Home } from "../routing/regions/homes.ts";
import type { HomesView } from "../worker/admin/home-schemas.ts";
import type { Session } from "./session.ts";

export type HomeRow = HomesView["homes"][number];

/** Returns the homes that are listed or were created, the main home first. Creates none, and needs the main home. */
export async function readHomes(session: Session): Promise<readonly HomeRow[]> {
  const { homesSchema } = await import("../worker/admin/home-schemas.ts");
  const admin = await session.admin();
  return (await admin.read("/admin/v1/homes", homesSchema, { signal: session.signal })).homes;
}

/** Like `readHomes`, for commands that must work in an outage. Undefined: the main home does not answer. */
export async function homesIfKnown(session: Session): Promise<readonly HomeRow[] | undefined> {
  try {
    return await readHomes(session);
  } catch (error) {
    if (error instanceof HaloUnavailableError || error instanceof HaloTimeoutError) return undefined;
    throw error;
  }
}

/**
 * The name by which requests select a home. Undefined: it is the only one. Naming that would fix its identity, and an
 * edit of HALO_HOME would then add a second home.
 */
export function selectorOf(homes: readonly HomeRow[], home: Home): Home | undefined {
  return homes.length === 1 ? undefined : home;
}

/** Returns a title such as "home oc (runs in apac; not in HALO_HOME)". */
export function titleOf({ home, region, isMain, isListed, isCreated }: HomeRow): string {
  const remarks = [
    isMain && "main",
    region !== home && `runs in ${region}`,
    !isListed && "not in HALO_HOME",
    !isCreated && "unused",
  ].filter((remark) => remark !== false);
  return remarks.length === 0 ? `home ${home}` : `home ${home} (${remarks.join("; ")})`;
}

export const REGISTRY_ADVICE = "the main home has the list of homes; `--home <home>` reaches another home without it";

/** After a key was not found: says that the other homes were not searched. Says nothing if the homes cannot be read. */
export async function noteOtherHomes(session: Session): Promise<void> {
  if (session.home !== undefined || session.out.isJson) return;
  const [main, ...rest] = await readHomes(session).catch(() => []);
  const others = rest.filter(({ isCreated }) => isCreated).map(({ home }) => home);
  if (others.length > 0)
    session.out.note(`only the main home ${main?.home} was searched; --home selects ${others.join(" or ")}`);
}
