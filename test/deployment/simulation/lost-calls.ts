// An interlude: the objects of a home lose each other's calls, including the Directory, standbys and read replicas. The
// edges still reach them all. No other fault is active, so the time to recovery can be judged.

import { storedKey } from "../../../common/keys/keyspace.ts";
import { slotOf } from "../../../routing/slots.ts";
import { beginLoss, RECOVERY_MS_MAX } from "../../support/lost-calls.ts";
import type { SeededRandom } from "../../support/random.ts";
import { namesOf, objectsOf } from "./faults/strike.ts";
import { listedOf } from "./topologies.ts";
import type { World } from "./world.ts";

const [NAMESPACE, KEY] = ["unused", "lost-calls"];
/** The time between two writes after the loss. */
const WRITE_EVERY_MS = 500;

export async function loseCalls(world: World, random: SeededRandom): Promise<boolean> {
  const space = { namespace: NAMESPACE, home: world.homes[0] };
  const topology = world.topologies.current(space.home);
  if (topology === undefined) return true;
  const visits: Promise<void>[] = [];
  // When the last successful write began. One that began earlier may have been committed during the loss.
  let writtenMs = Number.NEGATIVE_INFINITY;
  // A deletion needs a commit too, and succeeds in a full shard.
  const write = () =>
    world.visit(async (visit) => {
      const spec = { label: "delete", space, needs: [KEY], kind: "write" } as const;
      const { outcome, startMs } = await visit.call(spec, () => visit.client(space).delete(KEY));
      if (outcome === "ok") writtenMs = Math.max(writtenMs, startMs);
    });
  const writeFor = async (ms: number, everyMs: number, isDone = () => false) => {
    for (const endMs = world.nowMs + ms; world.nowMs < endMs && !isDone(); ) {
      visits.push(write());
      await world.sleep(Math.min(everyMs, Math.ceil(endMs - world.nowMs)));
    }
  };
  if (random.chance(0.7)) await write();
  const machines = namesOf(objectsOf(world, topology));
  const voters = listedOf(topology, topology.slots[slotOf(storedKey(NAMESPACE, KEY))] as number);
  const loss = beginLoss(world.deployment.infrastructure.network, random, machines, voters);
  const disturbance = world.disturb({ kind: "partition", machines, effect: "outage" });
  world.note("fault", `calls between objects are lost for ${Math.round(loss.ms)} ms`);
  await writeFor(loss.ms, random.logarithmic(1_000, 8_000));
  const [restore, connectedMs] = [loss.reconnect(), world.nowMs];
  world.note("fault ends", `a majority is connected, without ${loss.away.join(", ") || "exception"}`);
  await writeFor(RECOVERY_MS_MAX, WRITE_EVERY_MS, () => writtenMs >= connectedMs);
  world.judged("a shard recovers from lost calls");
  if (writtenMs < connectedMs)
    world.violation("containment", "slow recovery", `no write within ${RECOVERY_MS_MAX} ms after lost calls`);
  restore();
  disturbance.untilMs = world.nowMs;
  await Promise.all(visits);
  return true;
}
