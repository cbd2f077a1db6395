// `halo replica count`: gives every shard the same number of replicas, one shard after the other. Each shard keeps a
// majority throughout, so requests continue. If the command is stopped, running it again continues.

import type { Command } from "commander";
import { regionsOfNew } from "../../../routing/regions/home.ts";
import type { Region } from "../../../routing/regions/region.ts";
import type { ShardView } from "../../../worker/admin/admin-schemas.ts";
import { usageError } from "../exit.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { waitUntilSettled } from "../settle.ts";
import { parseNumber, parseRegion, parseRegions } from "../shard-arguments.ts";
import { plural } from "../terminal/units.ts";

interface CountOptions {
  readonly dryRun?: boolean;
  readonly epoch?: number;
  readonly shard?: number;
  readonly regions?: readonly Region[];
}

export function addReplicaCount(replica: Command, start: Start): void {
  replica
    .command("count <replicas>")
    .description("set the number of replicas per shard")
    .option("--dry-run", "show the plan without applying it")
    .option("--epoch <epoch>", "fail unless the topology is at this epoch", parseNumber)
    .option("--shard <shard>", "only this shard", parseNumber)
    .option("--regions <list>", "one region, or one per new replica; default: the shard's home region", parseRegions)
    .action(
      start((session, replicas: string, options: CountOptions) => setCount(session, parseNumber(replicas), options)),
    );
}

async function setCount(session: Session, replicas: number, options: CountOptions): Promise<void> {
  const { out, signal } = session;
  const { dryRun: isDryRun = false } = options;
  const admin = await session.admin();
  const view = await admin.cluster({ signal });
  const meant = view.shards.filter(({ shard }) => options.shard === undefined || options.shard === shard);
  if (meant.length === 0) throw usageError(`unknown-shard: there is no shard ${options.shard}`);
  const resized = meant.filter((shard) => shard.replicas.length !== replicas);
  if (resized.length > 0 && !isDryRun) {
    const which = options.shard === undefined ? "every shard" : `shard ${options.shard}`;
    await session.confirm(`Scale ${which} to ${plural(replicas, "replica")}?`);
  }
  let { epoch } = view;
  for (const [at, shard] of resized.entries()) {
    const regions = regionsToAdd(shard, replicas, options.regions);
    const change = { kind: "set_replicas", shard: shard.shard, replicas, regions } as const;
    // Only the first change can require the epoch that the user saw, because each change raises the epoch.
    const reply = await admin.change(change, { epoch: at === 0 ? options.epoch : undefined, isDryRun, signal });
    const where = regions === undefined ? "" : `, new in ${[...new Set(regions)].join(", ")}`;
    if (!out.isJson)
      out.line(`shard ${shard.shard}: ${shard.replicas.length} → ${plural(replicas, "replica")}${where}`);
    const total = Math.max(0, replicas - shard.replicas.length);
    if (!isDryRun) ({ epoch } = await waitUntilSettled(session, { epoch: reply.epoch, until: "replicas", total }));
  }
  const isCatchingUp = view.underReplicated.some(({ shard }) => meant.some((each) => each.shard === shard));
  // An earlier run was stopped after its last change.
  if (resized.length === 0 && isCatchingUp && !isDryRun)
    ({ epoch } = await waitUntilSettled(session, { epoch, until: "replicas", total: 0 }));
  if (out.isJson) out.json({ epoch, replicas, changed: resized.map(({ shard }) => shard), dryRun: isDryRun });
  else if (resized.length === 0 && !isCatchingUp) out.line("nothing to change");
  else out.note(isDryRun ? "nothing was changed" : `done, epoch ${epoch}`);
}

/**
 * Returns the regions of the replicas that the shard gains, or undefined if it gains none. `chosen`: the regions that
 * the user has named.
 */
function regionsToAdd(
  { replicas }: ShardView,
  count: number,
  chosen: readonly Region[] | undefined,
): readonly Region[] | undefined {
  const added = count - replicas.length;
  if (added <= 0) return undefined;
  const present = replicas.map(({ region }) => ({ region: parseRegion(region) }));
  return chosen ?? regionsOfNew([{ replicas: present }], present, added);
}
