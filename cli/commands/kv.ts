// `halo-cache kv`: the keys of a binding that has replaced Workers KV, and the steps of its migration (docs/use/kv.md).

import { type Command, Option } from "commander";
import type { KVJob } from "../../client/kv/jobs.ts";
import { EXIT } from "../exit.ts";
import type { JobOptions } from "../kv/job.ts";
import type { KeyCommandName, KeyOptions } from "../kv/keys.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { parseInteger, parseSeconds } from "../terminal/units.ts";

export function addKVCommands(program: Command, start: Start): void {
  const kv = program.command("kv").description("read and write a KV binding on Halo, and migrate it");
  addKeyCommands(kv, start);
  addMigrationCommands(kv, start);
}

async function open(session: Session, binding: string) {
  // Imported on demand: it loads parsers that most commands do not need.
  const { openKV } = await import("../kv/binding.ts");
  return await openKV(session, binding);
}

function addKeyCommands(kv: Command, start: Start): void {
  // Commander must accept fewer arguments, because --binding takes the place of the first.
  const add = (name: KeyCommandName, args: string, description: string) =>
    kv
      .command(`${name} ${args}`)
      .description(description)
      .option("--binding <binding>", "the binding, in place of the first argument")
      .addOption(new Option("-c, --config <file>").hideHelp())
      .action(
        start(
          async (session, ...given: readonly unknown[]) => {
            const { runKeyCommand } = await import("../kv/keys.ts");
            const texts = given.filter((each) => typeof each === "string");
            await runKeyCommand(session, name, texts, given.at(-1) as KeyOptions, (binding) => open(session, binding));
          },
          { writesData: name === "put" || name === "delete" },
        ),
      );

  add("get", "[binding] [key]", "print a value").option("--text", "decode the value as UTF-8");
  add("put", "[binding] [key] [value]", "store a value from an argument or a file")
    .option("--path <file>", "store the file's content")
    .option("--ttl <seconds>", "time to live", parseSeconds)
    .option("--expiration <seconds>", "time of expiry, since the Unix epoch", (text) =>
      parseInteger(text, { min: 0, max: Number.MAX_SAFE_INTEGER }),
    )
    .option("--metadata <json>", "JSON that is stored with the key");
  add("delete", "[binding] [key]", "delete a key");
  add("list", "[binding]", "list keys as JSON").option("--prefix <prefix>", "only keys with this prefix");
}

function addMigrationCommands(kv: Command, start: Start): void {
  const add = (name: string, description: string) => kv.command(`${name} <binding>`).description(description);
  const addJob = (name: KVJob["name"], description: string) =>
    add(name, description)
      .option("--wait <duration>", "time for KV's caches to expire; default: 2m", parseSeconds)
      .action(
        start(
          async (session, binding: string, options: JobOptions) => {
            const { runJob } = await import("../kv/job.ts");
            const service = await open(session, binding);
            if (options.repair === true)
              await session.confirm(
                `Overwrite Halo's entries of ${binding} where KV differs? If KV is stale, as after phase 4, this loses data.`,
              );
            await runJob(session, service, name, options);
          },
          { writesData: true },
        ),
      );

  kv.command("status [binding]")
    .description("show the phase of a migration, and its next step forwards and back")
    .action(
      start(async (session, binding: string | undefined) => {
        const { showStatus } = await import("../kv/status.ts");
        await showStatus(session, binding);
      }),
    );
  const restart = ["--restart", "discard the progress of an interrupted run"] as const;
  addJob("backfill", "copy KV's keys to Halo, then compare")
    .option(...restart)
    .option("--repair", "take KV's entry where the two differ");
  addJob("repair", "copy the keys whose writes Halo has missed");
  addJob("reconcile", "export the writes that KV may lack, then compare").option(...restart);
  add("finish", "remove the markers of a migration").action(
    start(
      async (session, binding: string) => {
        const service = await open(session, binding);
        await session.confirm(`Remove the markers of ${binding}? No deployed code may still write to both stores.`);
        const { called } = await import("../kv/keys.ts");
        await called(EXIT.unavailable, () => service.finishMigration());
        if (session.out.isJson) session.out.json({ binding });
        else session.out.line("the markers are removed");
      },
      { writesData: true },
    ),
  );
}
