// What happens to the site while its traffic goes on.

import { storedKey } from "../../common/keys/keyspace.ts";
import { slotOf } from "../../routing/slots.ts";
import { isRelay } from "../../test/support/platform/deployment.ts";
import type { ObjectHost } from "../../test/support/platform/object-host.ts";
import { Operator } from "../../test/support/platform/operator.ts";
import { SITE_KEYS } from "./application.ts";
import type { Stage } from "./run.ts";

/** A deployment reaches each isolate or object at a random moment within this time. */
const ROLLOUT_MS = 3_000;
/** The objects restart this long after the isolates, as at the end of a deferred deployment. */
const DEFERRAL_MS = 15_000;
/** The time of a slow load. It is shorter than a fill lease, so one load of each value is enough. */
const SLOW_SOURCE_MS = 5_000;
/** How long an object hangs. It is longer than any run. */
const HANG_MS = 3_600_000;
const HICCUP_MS = 2_000;
/** The busiest relay is the one with the most calls in this time. */
const WATCH_MS = 1_000;

export async function replaceIsolates({ deployment }: Stage): Promise<void> {
  for (const machine of deployment.edgeSites.keys())
    deployment.time.after(Math.random() * ROLLOUT_MS, () => deployment.endEdges([machine]));
}

export async function deploy(stage: Stage, deferralMs = DEFERRAL_MS): Promise<void> {
  const { objects, time } = stage.deployment;
  stage.application.release();
  await replaceIsolates(stage);
  await time.pass(deferralMs);
  for (const object of objects.values()) time.after(Math.random() * ROLLOUT_MS, () => object.crash());
}

/** Deploys, and purges the page and its values when the deployment is complete. */
export async function deployAndPurge(stage: Stage): Promise<void> {
  const { deployment, application } = stage;
  await deploy(stage, 0);
  await deployment.time.pass(ROLLOUT_MS);
  await application.purge(deployment.edge(deployment.home), "page");
}

/** Clears the Cache API and deploys, so the new isolates find nothing that the old ones have stored. */
export function deployWithEmptyCacheApi(stage: Stage): Promise<void> {
  stage.deployment.infrastructure.zone.clear();
  return deploy(stage);
}

/** The platform holds every call and reply for up to two seconds, and then delivers all of them. */
export async function holdCalls({ deployment }: Stage): Promise<void> {
  deployment.infrastructure.heldUntilMs = deployment.time.nowMs + HICCUP_MS;
}

export function purgeEverything({ deployment, application }: Stage): Promise<void> {
  return application.purge(deployment.edge(deployment.home), "everything");
}

/** Slows down the source, and purges the page and its values, so that all requests wait for the source. */
export function slowDownSource({ deployment, application }: Stage): Promise<void> {
  application.shownSourceMs = SLOW_SOURCE_MS;
  return application.purge(deployment.edge(deployment.home), "page");
}

/**
 * Freezes the leader of the shard that has the first site-wide key. A leader that hangs takes longer to replace than
 * one whose calls fail.
 */
export async function hangLeader(stage: Stage): Promise<void> {
  const operator = new Operator(stage.deployment);
  const owner = (await operator.slots())[slotOf(storedKey("", SITE_KEYS[0]))];
  const { shards } = await operator.admin.cluster();
  hang(stage, operator.object(shards.find(({ shard }) => shard === owner)?.leader));
}

/** Freezes the busiest relay. Throws if no relay is in use, because the run would then show nothing. */
export async function hangBusiestRelay(stage: Stage): Promise<void> {
  const { objects, time } = stage.deployment;
  const before = new Map([...objects.values()].map((object) => [object, object.calls]));
  await time.pass(WATCH_MS);
  const callsOf = (object: ObjectHost) => object.calls - (before.get(object) ?? 0);
  const used = [...objects.values()].filter((object) => isRelay(object.name) && callsOf(object) > 0);
  const [busiest] = used.sort((one, other) => callsOf(other) - callsOf(one));
  if (busiest === undefined) throw new Error("no relay is in use");
  hang(stage, busiest);
}

function hang({ deployment }: Stage, object: ObjectHost): void {
  object.frozenUntilMs = deployment.time.nowMs + HANG_MS;
}
