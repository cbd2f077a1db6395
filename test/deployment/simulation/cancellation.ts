// A resize of which one target fails for a long time, before or after it has taken some steps. The sources must finish
// the moves to other targets, cancel the undecided ones, and rest. When the target is back, no import may remain.

import type { MoveRequest } from "../../../durable/wire/move-protocol.ts";
import { PROTOCOL_VERSION, type ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { connectionLost } from "../../simulation/call-errors.ts";
import type { ObjectCall } from "../../support/platform/deployment.ts";
import type { SeededRandom } from "../../support/random.ts";
import { CRON_MS, idle, settle } from "./checkers/convergence.ts";
import { listedOf } from "./topologies.ts";
import type { World } from "./world.ts";

/** Needs a settled cluster without faults. Returns false if the run cannot go on. */
export async function cancelResize(world: World, random: SeededRandom): Promise<boolean> {
  const home = random.pick(world.homes);
  const before = world.topologies.current(home);
  const { min, max } = world.settings.HALO_SHARDS;
  const sizes = [-1, 1, 2].map((step) => step + (before?.shards.length ?? 0)).filter((to) => to >= min && to <= max);
  if (before === undefined || sizes.length === 0) return true;
  const current = () => world.topologies.current(home) ?? before;
  const target = failTarget(world, random);
  const disturbance = world.disturb({ kind: "resize", machines: "all", effect: "outage" });
  await world.admin(home, "topology", { kind: "resize", shards: random.pick(sizes), epoch: before.epoch });
  const hasRested = await idle(world, CRON_MS);
  const { moves = [], cancelled = [] } = current();
  const open = [...moves, ...cancelled].filter(({ slot }) => !target.decided.has(slot));
  if (open.length > 0) world.violation("convergence", "undecided moves remain", JSON.stringify(open.slice(0, 3)));
  target.heal();
  disturbance.untilMs = world.nowMs;
  world.count("resize with a failed target");
  if (!hasRested || !(await settle(world))) return false;
  const { epoch } = current();
  // On the free plan, a shard may be examined only in every second health check.
  if (!(await settle(world))) return false;
  // After a rebalancing, a target that has hibernated applies its last `own` again only when a health check wakes it.
  if (current().epoch !== epoch && !((await settle(world)) && (await settle(world)))) return false;
  for (const { shard } of current().shards) await checkImports(world, listedOf(current(), shard));
  return true;
}

/** The first target to be called takes a few calls of its sources. All later ones fail, or hang. */
function failTarget(world: World, random: SeededRandom) {
  const [callsMax, hangMs] = [random.pick([0, 1, 2, 3, 5, 8, 13]), random.pick([0, 20_000])];
  /** The slots whose sources have sent it `own`. */
  const decided = new Set<number>();
  let prefix: string | undefined;
  let calls = 0;
  const fail = ({ to, method, args }: ObjectCall) => {
    if (method !== "move") return undefined;
    prefix ??= to.replace(/:r\d+:.*/, ":");
    if (!to.startsWith(prefix)) return undefined;
    const request = args[0] as MoveRequest;
    for (const { mutation } of [request, ...(request.more ?? [])]) {
      if (mutation.kind === "move" && mutation.step === "own") decided.add(mutation.slot);
    }
    if (++calls <= callsMax) return undefined;
    return world.sleep(hangMs).then(() => Promise.reject(connectionLost()));
  };
  world.onCall.add(fail);
  return { decided, heal: () => world.onCall.delete(fail) };
}

/** A follower of an idle shard may be behind, so one voter without an import is enough. */
async function checkImports(world: World, names: readonly string[]): Promise<void> {
  const voters = world.objects.filter(({ name }) => names.includes(name));
  const asked = voters.map((voter) => voter.call("status", [{ v: PROTOCOL_VERSION, to: voter.name }]));
  const statuses = (await Promise.all(asked)) as readonly ReplicaStatus[];
  if (statuses.length > 0 && statuses.every(({ isImporting }) => isImporting))
    world.violation("convergence", "cancelled rows remain", `${names}`);
}
