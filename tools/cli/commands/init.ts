// `halo init`: prepares the user's Worker for Halo, or writes a separate Worker that is only Halo.

import type { Command } from "commander";
import type { InitOptions } from "../init/answers.ts";
import type { Start } from "../run.ts";

export function addInit(program: Command, start: Start): void {
  program
    .command("init")
    .description("adds to your Wrangler configuration what Halo needs, and says what to do next")
    .option("--plan <plan>", "free: one replica; paid: three")
    .option("--beside", "writes a Worker for Halo alone into the folder halo/, and binds yours to it")
    .option("--http", "creates tokens for access over HTTP, which the console and this command need")
    .option("--env <name>", "environment of the configuration to change")
    .option("--config <file>", "configuration to change; default: the one in this folder")
    .option("--dry-run", "shows the difference and changes nothing")
    .option("--name <name>", "name of the Worker")
    .option("--cluster <name>", "name of the cluster, which is part of every object's name")
    .option("--shards <count>", "number of shards, 1 to 256")
    .option("--replicas <count>", "replicas of each shard: 1, 3 or 5")
    .option("--home <region>", "region where the cluster lives, near most writers")
    .option("--placement <form>", "home: all replicas live there; spread: the others in the nearest regions")
    .option("--consistency <level>", "default consistency level of reads")
    .option("--force", "replaces the existing root tokens; other secrets stay")
    .action(
      start(async (session, options: InitOptions) => {
        // Imported on demand: it loads parsers that no other command needs.
        const { init } = await import("../init/init.ts");
        await init(session, options);
      }),
    );
}
