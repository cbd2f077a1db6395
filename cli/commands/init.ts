// `halo-cache init`: prepares the user's Worker for Halo, or writes a separate Worker that is only Halo.

import type { Command } from "commander";
import type { InitOptions } from "../init/answers.ts";
import type { Start } from "../run.ts";

export function addInit(program: Command, start: Start): void {
  program
    .command("init")
    .description("add Halo to your Wrangler configuration")
    .option("--plan <plan>", "free: one replica; paid: three")
    .option("--beside", "create a separate Worker for Halo in halo/ and bind yours to it")
    .option("--replace-kv <binding>", "start to migrate this KV binding to Halo, without changing its code")
    .option("--http", "create tokens for HTTP access, for programs outside Cloudflare")
    .option("--dry-run", "show the diff without writing it")
    .option("--name <name>", "name of the Worker")
    .option("--cluster <name>", "name of the cluster, which is part of every object's name")
    .option("--shards <range>", "least and most shards, such as 1-64, or one number")
    .option("--replicas <count>", "replicas of each shard: 1, 3 or 5")
    .option("--jurisdiction <name>", "keep all objects in eu, us or fedramp")
    .option("--home <regions>", "home region, close to most writers, or several, such as weur,enam,oc")
    .option("--placement <form>", "home: all replicas in the home region; spread: across the nearest regions")
    .option("--consistency <level>", "default consistency level of reads")
    .option("--force", "replace the existing root tokens and keep other secrets")
    .action(
      start(async (session, options: InitOptions) => {
        // Imported on demand: it loads parsers that no other command needs.
        const { init } = await import("../init/init.ts");
        await init(session, options);
      }),
    );
}
