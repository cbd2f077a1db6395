// Invariant: `recover` never starts an incarnation that has run before. Its shards take over a standby only once, so they
// would serve their earlier data, and ignore the standbys that the command has shown.

import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { runCli } from "../../support/platform/cli.ts";
import type { Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const SITE = { HALO_SHARDS: "2", HALO_HOME: "weur", HALO_STANDBY: "enam", HALO_INCARNATION: "" };
const STANDBY_MS = 61_000;

const recover = (cluster: Cluster, ...args: string[]) => runCli(cluster, ["recover", "--from", "enam", ...args]);

async function write({ halo, time }: Cluster, value: string): Promise<void> {
  await halo.set("a", value);
  await time.pass(STANDBY_MS);
}

test.for<[Variables, number]>([
  [{ HALO_INCARNATION: "2:wnam" }, 0],
  [{ HALO_INCARNATION: "2:weur" }, STANDBY_MS],
  [{ HALO_INCARNATION: "2:wnam", HALO_HOME: "weur:wnam", HALO_STANDBY: "oc" }, STANDBY_MS],
])("a recovery is refused after a wrong incarnation was taken back: %j", ([wrong, deployedMs]) =>
  withCluster(SITE, async (cluster) => {
    const { deployment, halo } = cluster;
    await write(cluster, "old");
    deployment.deploy(wrong);
    expect(await halo.get("a")).toBeUndefined();
    await cluster.time.pass(deployedMs);
    deployment.deploy(SITE);
    await write(cluster, "latest");
    for (const object of deployment.objects.values()) if (object.region === "weur") object.stop();
    const stderr = expect.stringContaining("incarnation 2 has run before");
    expect(await recover(cluster, "--dry-run")).toMatchObject({ status: EXIT.ok, stderr });
    expect(await recover(cluster, "--yes")).toMatchObject({ status: EXIT.conflict, stderr });
  }),
);

test("an ordinary recovery is offered while other regions hang and once it is deployed, and restores the data", () =>
  withCluster(SITE, async (cluster) => {
    await write(cluster, "latest");
    // With only a URL, the command prints the variables instead of deploying them.
    const offered = { status: EXIT.failed, stdout: expect.stringContaining('HALO_INCARNATION = "2:enam"') };
    expect((await recover(cluster, "--dry-run")).stderr).not.toContain("warning");
    cluster.deployment.onCall = ({ to }) => cluster.operator.object(to).region !== "enam" && new Promise(() => {});
    expect(await recover(cluster, "--yes")).toMatchObject(offered);
    cluster.deployment.onCall = () => undefined;
    await cluster.operator.loseHomeAndRecover("enam");
    expect(await cluster.halo.get("a")).toBe("latest");
    await write(cluster, "recovered");
    expect(await recover(cluster, "--yes")).toMatchObject(offered);
  }));
