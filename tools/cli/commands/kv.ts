// `halo kv`: the steps of a migration between Workers KV and Halo (docs/use/kv.md).

import type { Command } from "commander";
import type { BindingOptions } from "../kv/binding.ts";
import type { JobOptions } from "../kv/job.ts";
import type { Start } from "../run.ts";
import { parseSeconds } from "../terminal/units.ts";

export function addKVCommands(program: Command, start: Start): void {
  const kv = program.command("kv").description("migrate between Workers KV and Halo");
  const add = (name: string, description: string) =>
    kv
      .command(`${name} <binding>`)
      .description(description)
      .option("--local", "use the running `wrangler dev` instead of the deployment")
      .option("--env <name>", "Wrangler environment of the binding")
      .option("--config <file>", "configuration with the binding; default: the one in this folder");
  const addJob = (name: "backfill" | "reconcile", description: string) =>
    add(name, description)
      .option("--wait <duration>", "time for KV's caches to expire; default: 2m", parseSeconds)
      .option("--restart", "discard the progress of an interrupted run")
      .action(
        start(async (session, binding: string, options: BindingOptions & JobOptions) => {
          const [{ withBinding }, { runJob }] = await Promise.all([import("../kv/binding.ts"), import("../kv/job.ts")]);
          if (options.repair === true)
            await session.confirm(`Overwrite Halo's entries of ${binding} where KV differs?`);
          await withBinding(binding, options, (service) => runJob(session, service, name, options));
        }),
      );

  addJob("backfill", "copy KV's keys to Halo, then compare").option("--repair", "take KV's entry where the two differ");
  addJob("reconcile", "export the writes that KV may lack, then compare");
  add("finish", "remove the markers of a migration").action(
    start(async (session, binding: string, options: BindingOptions) => {
      const { withBinding } = await import("../kv/binding.ts");
      await session.confirm(`Remove the markers of ${binding}? No deployed code may still write to both stores.`);
      await withBinding(binding, options, (service) => service.finishMigration());
      if (session.out.isJson) session.out.json({ binding });
      else session.out.line("the markers are removed");
    }),
  );
}
