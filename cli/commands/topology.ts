// `halo-cache resize` and `halo-cache replica`: change the cluster's shards and replicas. With --dry-run, they only
// show the plan of a change. With --wait, they wait until the change is complete. The cluster decides whether a change
// is valid, and what follows from it.

import type { Command } from "commander";
import type { Region } from "../../routing/regions/region.ts";
import { SHARDS_MAX } from "../../routing/topology/cluster-config.ts";
import type { ChangeReply, ChangeRequest } from "../admin.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { type Wait, waitUntilSettled } from "../settle.ts";
import { parseNumber, parseRegion } from "../shard-arguments.ts";
import { printable } from "../terminal/escape.ts";
import type { Output } from "../terminal/output.ts";
import { parseInteger, plural } from "../terminal/units.ts";

interface ChangeOptions {
  readonly dryRun?: boolean;
  readonly wait?: boolean;
  readonly epoch?: number;
  readonly yes?: boolean;
}

export function addResize(program: Command, start: Start): void {
  changing(program.command("resize <shards>"))
    .description("set the number of shards now, within HALO_SHARDS")
    .action(
      start((session, shards: string, options: ChangeOptions) =>
        change(session, { kind: "resize", shards: parseInteger(shards, { min: 1, max: SHARDS_MAX }) }, options),
      ),
    );
}

export function addReplicaCommands(program: Command, start: Start): void {
  const replica = program.command("replica").description("manage replicas");

  changing(replica.command("replace <shard> <replica>"))
    .description("replace a replica with a new Durable Object")
    .option(
      "--region <region>",
      "region of the new replica; default: the region configured for the old one",
      parseRegion,
    )
    .action(
      start(async (session, shardText: string, replicaText: string, options: ReplaceOptions) => {
        const at = { shard: parseNumber(shardText), replica: parseNumber(replicaText) };
        const region = options.region ?? (await regionOf(session, at));
        await confirm(
          session,
          options,
          `Replace replica ${at.replica} of shard ${at.shard} with a new one in ${region}?`,
        );
        await change(session, { kind: "replace_replica", ...at, region }, options);
      }),
    );

  replica.command("transfer <shard> <replica>").description("transfer leadership to a replica").action(start(transfer));
}

async function transfer(session: Session, shardText: string, replicaText: string): Promise<void> {
  const { transferReplySchema } = await import("../../worker/admin/admin-schemas.ts");
  const { out, signal } = session;
  const [shard, to] = [parseNumber(shardText), parseNumber(replicaText)];
  const admin = await session.admin();
  const reply = await admin.post(`/admin/v1/shards/${shard}/transfer`, { to }, transferReplySchema, { signal });
  if (out.isJson) out.json(reply);
  else out.line(printable(`${reply.leader} is the leader in term ${reply.term}`));
}

interface ReplaceOptions extends ChangeOptions {
  readonly region?: Region;
}

function changing(command: Command): Command {
  return command
    .option("--dry-run", "show the plan without applying it")
    .option("--wait", "wait until the change is complete")
    .option("--epoch <epoch>", "fail unless the topology is at this epoch", parseNumber);
}

/** Asks for confirmation, unless the change is only planned. */
async function confirm(session: Session, { dryRun }: ChangeOptions, question: string): Promise<void> {
  if (dryRun !== true) await session.confirm(question);
}

async function change(session: Session, wanted: ChangeRequest, options: ChangeOptions): Promise<void> {
  const { out, signal } = session;
  const isDryRun = options.dryRun === true;
  const admin = await session.admin();
  const reply = await admin.change(wanted, { epoch: options.epoch, isDryRun, signal });
  if (!out.isJson) printChange(out, reply);
  if (reply.plan.movedSlots > 0 && !out.isJson && (await admin.cluster({ signal })).background.paused)
    out.note("background work is paused: no slot moves until the pause ends, or you run `npx halo-cache resume`");
  const isOver = isDryRun || options.wait !== true;
  if (!isOver) await waitForChange(session, wanted, reply);
  if (out.isJson) out.json({ ...reply, isDone: !isOver });
}

async function waitForChange(session: Session, wanted: ChangeRequest, reply: ChangeReply): Promise<void> {
  const { epoch, plan } = reply;
  const wait: Wait =
    wanted.kind === "resize"
      ? { epoch, until: "slots", total: plan.movedSlots }
      : { epoch, until: "replicas", total: 1, only: wanted };
  const view = await waitUntilSettled(session, wait);
  if (wanted.kind === "resize" && view.shards.length !== wanted.shards) {
    const found = `the cluster has ${plural(view.shards.length, "shard")}, not ${wanted.shards}`;
    throw new CliError(EXIT.conflict, `${found}: \`npx halo-cache status --verbose\` shows why`);
  }
  session.out.note(`done, epoch ${view.epoch}`);
}

function printChange(out: Output, { dryRun, epoch, plan, unreachable = [] }: ChangeReply): void {
  const { movedSlots, shards } = plan;
  if (movedSlots > 0) {
    out.line(`${plural(movedSlots, "slot")} ${dryRun ? "would" : "will"} move`);
    out.table(
      [
        { title: "SHARD", align: "right" },
        { title: "SLOTS BEFORE", align: "right" },
        { title: "AFTER", align: "right" },
      ],
      shards.map(({ shard, slotsBefore, slotsAfter }) => [shard, slotsBefore, slotsAfter]),
    );
  }
  if (dryRun) out.line(`nothing was changed: without --dry-run it would be epoch ${epoch}`);
  else out.line(`published as epoch ${epoch}`);
  if (unreachable.length > 0)
    out.note(printable(`unreachable, will be updated by other replicas: ${unreachable.join(", ")}`));
}

async function regionOf(session: Session, at: { shard: number; replica: number }): Promise<Region> {
  const { shards } = await (await session.admin()).cluster({ signal: session.signal });
  const placed = shards
    .flatMap(({ replicas }) => replicas)
    .find(({ shard, replica }) => shard === at.shard && replica === at.replica);
  if (placed === undefined) throw usageError(`unknown-replica: shard ${at.shard} has no replica ${at.replica}`);
  return parseRegion(placed.region);
}
