// Halo keeps its contract in workerd at the earliest compatibility dates that `init` accepts.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterAll, beforeAll, describe } from "vitest";
import { DATE_MIN, neededFlags, RPC_DATE_MIN } from "../../cli/init/compatibility.ts";
import { CONFIG_FILE } from "../../tools/local/worker-config.ts";
import { contractSuite } from "../support/client-contract.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clientOf, startCluster } from "./support/cluster.ts";

describe.each([RPC_DATE_MIN, DATE_MIN])("at the compatibility date %s, with the flags that it needs", (date) => {
  let directory: string;
  let cluster: TemporaryCluster;

  beforeAll(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    const configFile = path.join(directory, "wrangler.toml");
    const lines = `compatibility_date = "${date}"\ncompatibility_flags = ${JSON.stringify(neededFlags(date))}`;
    await writeFile(configFile, (await readFile(CONFIG_FILE, "utf8")).replace(/^compatibility_date.*/m, lines));
    cluster = await startCluster({ shards: 2, configFile });
  });

  afterAll(async () => {
    await cluster?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  contractSuite(() => ({ halo: clientOf(cluster), pass: (ms) => setTimeout(ms) }));
});
