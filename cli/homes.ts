// The homes of a deployment, for the commands that cover all of them.

import type { Home } from "../routing/regions/homes.ts";
import type { HomesView } from "../worker/admin/home-schemas.ts";
import type { Session } from "./session.ts";

export type HomeRow = HomesView["homes"][number];

/** Returns the homes in the deployed HALO_HOME, the main home first. */
export async function readHomes(session: Session): Promise<readonly HomeRow[]> {
  const { homesSchema } = await import("../worker/admin/home-schemas.ts");
  const admin = await session.admin();
  return (await admin.read("/admin/v1/homes", homesSchema, { signal: session.signal })).homes;
}

/** Returns the name by which commands select and label a home, or undefined if the deployment has only one home. */
export function selectorOf(homes: readonly HomeRow[], home: Home): Home | undefined {
  return homes.length === 1 ? undefined : home;
}

/** Returns a title such as "home oc (runs in apac)". */
export function titleOf({ home, region, isMain }: HomeRow): string {
  const remarks = [isMain && "main", region !== home && `runs in ${region}`].filter((remark) => remark !== false);
  return remarks.length === 0 ? `home ${home}` : `home ${home} (${remarks.join("; ")})`;
}

/** After a key was not found: says that the other homes were not searched. Says nothing if the homes cannot be read. */
export async function noteOtherHomes(session: Session): Promise<void> {
  if (session.home !== undefined || session.out.isJson) return;
  const [main, ...rest] = await readHomes(session).catch(() => []);
  const others = rest.map(({ home }) => home);
  if (others.length > 0)
    session.out.note(`only the main home ${main?.home} was searched; --home selects ${others.join(" or ")}`);
}
