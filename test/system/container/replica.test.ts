// The container's replica decides from the mark of disk-watch.ts and from its own free pages whether it takes writes.

import { build, type Plugin } from "esbuild";
import { expect, test } from "vitest";
import { LOW_DISK_FILE, MIB, USED_DISK_FILE } from "../../../tools/container/disk-space.ts";

const FILE_MIB = 64;

interface Replica {
  status(): Promise<object>;
  isDiskFull(): boolean;
  volumeShare(): number;
}

/** Replaces Halo's own replica, which needs workerd, with a class that only keeps its arguments. */
const bareBase: Plugin = {
  name: "bare-base",
  setup: (bundler) =>
    bundler.onLoad({ filter: /durable.index\.ts$/ }, () => ({
      contents: `export class ReplicaObject {
        constructor(ctx, env) { Object.assign(this, { ctx, env }); }
        status() { return {}; }
      }`,
    })),
};

const { outputFiles } = await build({
  entryPoints: ["tools/container/replica.ts"],
  bundle: true,
  format: "esm",
  write: false,
  plugins: [bareBase],
});
const { HaloReplica }: { HaloReplica: new (ctx: object, env: object) => Replica } = await import(
  `data:text/javascript,${encodeURIComponent(outputFiles[0]?.text ?? "")}`
);

test.each([
  { shortfallMiB: 0, freeMiB: 20, isFull: false },
  { shortfallMiB: 30, freeMiB: 29, isFull: true },
  { shortfallMiB: 30, freeMiB: 30, isFull: false },
])("at a shortfall of $shortfallMiB MiB, $freeMiB MiB of free pages refuse writes: $isFull", async (sizes) => {
  const fetch = async (url: string) => {
    const length = url.endsWith(LOW_DISK_FILE) ? sizes.shortfallMiB : FILE_MIB * MIB;
    return new Response(null, { headers: { "Content-Length": String(length) } });
  };
  const storage = { sql: { databaseSize: (FILE_MIB - sizes.freeMiB) * MIB } };
  const replica = new HaloReplica({ id: "a", storage, waitUntil() {} }, { DATABASES: { fetch }, REPLICA_FOLDER: "b" });
  expect(await replica.status()).toEqual({ isVolumeLow: true });
  expect(replica.isDiskFull()).toBe(sizes.isFull);
});

test.each([
  { percent: undefined, freeMiB: 0, share: 0 },
  { percent: 90, freeMiB: 0, share: 0.9 },
  { percent: 90, freeMiB: 32, share: 0.45 },
])("with a mark of $percent percent and $freeMiB MiB of free pages, $share of the volume is used", async (sizes) => {
  const fetch = async (url: string) => {
    const length = url.endsWith(USED_DISK_FILE) ? sizes.percent : FILE_MIB * MIB;
    const isAbsent = length === undefined || url.endsWith(LOW_DISK_FILE);
    return new Response(null, { status: isAbsent ? 404 : 200, headers: { "Content-Length": String(length) } });
  };
  const storage = { sql: { databaseSize: (FILE_MIB - sizes.freeMiB) * MIB } };
  const replica = new HaloReplica({ id: "a", storage, waitUntil() {} }, { DATABASES: { fetch }, REPLICA_FOLDER: "b" });
  expect(await replica.status()).toEqual({});
  expect(replica.volumeShare()).toBe(sizes.share);
});
