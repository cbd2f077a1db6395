// `halo-cache doctor`: every check passes for a healthy cluster, and explains what is wrong with another.

import { chmod, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import type { Check } from "../../../cli/doctor/check.ts";
import { type ClusterFindings, checkCluster } from "../../../cli/doctor/cluster.ts";
import { checkConfiguration } from "../../../cli/doctor/configuration.ts";
import { checkHome, type PlacementSettings } from "../../../cli/doctor/placement.ts";
import { announce } from "../../../cli/local/running.ts";
import { findConfiguration } from "../../../cli/project/configuration.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import type { ClusterView, ReplicaView } from "../../../worker/admin/admin-schemas.ts";
import { halo } from "../../support/cli.ts";
import { clusterView, replicaView, shardView } from "../../unit/cli/view.ts";
import { createProject } from "./init-project.ts";

const homeIn = (region: Region) => [{ home: region, region }] as const;

const MINUTE_MS = 60_000;
const NEARLY_FULL = { usedBytes: 901, keptBytes: 901, budgetBytes: 1_000, cure: "add room" };

function findings(view: Partial<ClusterView> = {}, changed: Partial<ClusterFindings> = {}): ClusterFindings {
  const whole = clusterView(view);
  return {
    view: whole,
    askedMs: whole.recordedAt - 50,
    answeredMs: whole.recordedAt + 50,
    healthCheck: { atMs: whole.recordedAt - 5 * MINUTE_MS },
    local: {
      cluster: { cluster: "halo", replicas: 3, regions: ["weur", "enam", "apac"], shards: 2 },
      placement: { HALO_HOME: homeIn("weur"), HALO_PLACEMENT: "spread" },
      hasHealthCheck: true,
    },
    localVersion: "0.1.0",
    ...changed,
  };
}

function check(name: string, view: Partial<ClusterView> = {}, changed: Partial<ClusterFindings> = {}): Check {
  const found = checkCluster(findings(view, changed)).find((each) => each.name === name);
  if (found === undefined) throw new Error(`there is no check ${name}`);
  return found;
}

function withReplica(changed: Partial<ReplicaView>): Partial<ClusterView> {
  const replicas = [replicaView(), replicaView({ replica: 1 }), replicaView({ replica: 2, ...changed })];
  return { shards: [shardView({ replicas }), shardView({ shard: 1 })] };
}

describe("a healthy cluster", () => {
  test("passes every check", () => {
    expect(checkCluster(findings()).filter(({ verdict }) => verdict !== "pass")).toEqual([]);
  });

  test("passes while it is quiescent", () => {
    const replicas = [0, 1, 2].map((replica) => replicaView({ replica, role: "follower", quiesced: true, lag: null }));
    expect(check("leaders", { shards: [shardView({ replicas }), shardView({ shard: 1 })] })).toMatchObject({
      verdict: "pass",
      text: expect.stringContaining("1 of 2 shards quiescent"),
    });
  });
});

describe("what is wrong", () => {
  const CASES: readonly [string, Partial<ClusterView>, Partial<ClusterFindings>, Check["verdict"], RegExp][] = [
    ["version", { version: "0.2.0" }, {}, "warn", /deployment runs 0\.2\.0, but this CLI is 0\.1\.0/],
    [
      "jurisdiction",
      { jurisdiction: "eu" },
      {},
      "fail",
      /deployed HALO_JURISDICTION is eu, but the local one is unset/,
    ],
    ["topology", { cluster: "other" }, {}, "fail", /"other".*"halo"/],
    ["replication", { underReplicated: [{ shard: 1, missing: ["r"] }] }, {}, "fail", /shard 1 is missing r/],
    [
      "replicas",
      withReplica({ health: "dead", error: "no answer" }),
      {},
      "fail",
      /5 of 6 healthy; dead: .*r2:g1 \(no answer\)/,
    ],
    ["replicas", withReplica({ health: "suspect" }), {}, "warn", /suspect: /],
    ["leaders", { shards: [shardView({ leader: null }), shardView({ shard: 1 })] }, {}, "fail", /no leader in shard 0/],
    ["lag", withReplica({ lag: 1_001 }), {}, "warn", /1001 entries behind/],
    [
      "moves",
      { moves: { pending: [{ from: 0, to: 1, epoch: 1, slots: 9 }], cancelled: [] } },
      {},
      "warn",
      /9 slots to move/,
    ],
    [
      "moves",
      {
        moves: {
          pending: [{ from: 0, to: 1, epoch: 1, slots: 9 }],
          cancelled: [],
          waiting: [
            { slot: 7, from: 0, to: 1, reason: "too much" },
            { slot: 8, from: 0, to: 1, reason: "too much" },
          ],
        },
      },
      {},
      "warn",
      /a move waits: slot 7 from shard 0 to 1: too much, and 1 more/,
    ],
    ["slot ownership", { ownership: { unowned: [3, 7, 8, 9], conflicting: [] } }, {}, "fail", /listed shard: 3,7-9$/],
    [
      "slot ownership",
      { ownership: { unowned: [], conflicting: [0, 1] } },
      {},
      "fail",
      /^owned by another shard: 0-1$/,
    ],
    ["background", { background: { paused: true, resumesAt: null } }, {}, "warn", /paused/],
    ["last health check", {}, { healthCheck: { atMs: 0 } }, "warn", /ago/],
    ["last health check", {}, { healthCheck: undefined }, "warn", /not run yet/],
    ["last health check", {}, { healthCheck: null }, "warn", /did not respond/],
    ["capacity", { shards: [shardView({ capacity: NEARLY_FULL }), shardView({ shard: 1 })] }, {}, "warn", /fills 90 %/],
    ["capacity", { shards: [shardView({ replicas: [replicaView({ volumeLow: true })] })] }, {}, "warn", /volume/],
    ["clock", {}, { askedMs: clusterView().recordedAt + 2_001 }, "warn", /2s of skew/],
    ["clock", {}, { answeredMs: clusterView().recordedAt - 31_000 }, "fail", /31s of skew/],
  ];
  for (const [name, view, changed, verdict, text] of CASES) {
    test(`${name}: ${text.source}, with what to do`, () => {
      expect(check(name, view, changed)).toMatchObject({
        verdict,
        text: expect.stringMatching(text),
        advice: expect.stringMatching(/./),
      });
    });
  }

  test("one replica is reported as having no failover", () => {
    expect(check("placement", { shards: [shardView({ replicas: [replicaView({})] })] })).toMatchObject({
      verdict: "skip",
      text: "there is no failover with one replica, as in shard 0",
    });
  });

  test("a majority in one data centre is reported, even if it was placed in different regions", () => {
    const spread = ["weur", "eeur", "enam"];
    const replicas = spread.map((region, replica) =>
      replicaView({ replica, region, colo: replica === 2 ? "IAD" : "FRA" }),
    );
    expect(check("placement", { shards: [shardView({ replicas }), shardView({ shard: 1 })] })).toMatchObject({
      verdict: "warn",
      text: expect.stringContaining("in one data centre: shard 0 in FRA"),
    });
  });

  test("different variables are ignored once the Directory stores the topology", () => {
    expect(check("topology", { epoch: 7, shards: [shardView()] }).verdict).toBe("pass");
  });
});

describe("where the voters live", () => {
  const placed = (...regions: readonly string[]): Partial<ClusterView> => {
    const replicas = regions.map((region, replica) => replicaView({ replica, region }));
    return { shards: [shardView({ replicas }), shardView({ shard: 1, replicas })] };
  };
  const home = (view: Partial<ClusterView>, variables: Partial<PlacementSettings>) =>
    checkHome(clusterView(view), { HALO_HOME: homeIn("weur"), HALO_PLACEMENT: "home", ...variables });

  test.each<[string, readonly string[], Partial<PlacementSettings>]>([
    ["at home", ["weur", "weur", "weur"], {}],
    ["at home, one beside it", ["weur", "eeur", "weur"], {}],
    ["spread around it", ["weur", "eeur", "enam"], { HALO_PLACEMENT: "spread" }],
    ["alone", ["weur"], { HALO_PLACEMENT: "spread" }],
  ])("%s is as the variables say", (_, regions, variables) => {
    expect(home(placed(...regions), variables).verdict).toBe("pass");
  });

  test("another name of the main home is a warning for a single entry, and a failure for a longer list", () => {
    const view = { ...placed("weur"), mainHome: "weur" } as const;
    const single = home(view, { HALO_HOME: homeIn("enam") });
    expect(single).toMatchObject({ verdict: "warn", advice: expect.stringContaining("set HALO_HOME to weur") });
    expect(home(view, { HALO_HOME: [...homeIn("enam"), ...homeIn("weur")] }).verdict).toBe("fail");
  });

  test.each<[readonly string[], Partial<PlacementSettings>, RegExp, RegExp]>([
    [
      ["weur", "weur", "weur"],
      { HALO_HOME: [{ home: "weur", region: "enam" }] },
      /^HALO_HOME is weur:enam, but the voters run in weur$/,
      /`npx halo-cache home move enam`, or set HALO_HOME to weur/,
    ],
    [["weur", "enam", "apac"], {}, /spread over weur, enam, apac/, /`npx halo-cache home move weur`/],
    [
      ["weur", "weur", "weur"],
      { HALO_PLACEMENT: "spread" },
      /PLACEMENT is spread/,
      /`npx halo-cache home move weur --spread`/,
    ],
  ])("%j with %j is explained", (regions, variables, text, advice) => {
    expect(home(placed(...regions), variables)).toMatchObject({
      verdict: "warn",
      text: expect.stringMatching(text),
      advice: expect.stringMatching(advice),
    });
  });

  test("is compared with the entry of the main home, which must be the first", () => {
    const view = { ...placed("eeur", "eeur", "eeur"), mainHome: "weur" } as const;
    const reordered = home(view, { HALO_HOME: [...homeIn("oc"), ...homeIn("weur")] });
    expect(reordered).toMatchObject({ verdict: "fail", advice: expect.stringContaining("to weur:eeur,oc") });
    const moved = home(view, { HALO_HOME: [...homeIn("weur"), ...homeIn("oc")] });
    expect(moved).toMatchObject({ verdict: "warn", advice: expect.stringContaining("HALO_HOME to weur:eeur,oc") });
  });

  test("gets a warning if two share an isolate", () => {
    const replicas = [0, 1, 2].map((replica) => replicaView({ replica, isolate: replica === 0 ? "a" : "b" }));
    const found = check("placement", { shards: [shardView({ replicas }), shardView({ shard: 1 })] });
    expect(found).toMatchObject({ verdict: "warn", text: expect.stringContaining("shard 0 share an isolate") });
  });
});

describe("the configuration", () => {
  const HEAD = `name = "app"
main = "index.ts"
compatibility_date = "2026-11-01"
migrations = [{ tag = "v1", new_sqlite_classes = ["HaloReplica", "HaloDirectory"] }]
`;
  const HEALTH_CHECK = '[triggers]\ncrons = ["*/10 * * * *"]\n';
  const ENTRY = 'export { default, HaloReplica, HaloDirectory, HaloEntrypoint } from "halo-cache/worker";';
  let directory: string;
  let file: string;

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    file = path.join(directory, "wrangler.toml");
    await writeFile(path.join(directory, "index.ts"), ENTRY);
  });

  afterEach(async () => {
    await rm(directory, { recursive: true, force: true });
  });

  async function check(): Promise<readonly Check[]> {
    const found = await findConfiguration(file);
    return found === undefined ? [] : (await checkConfiguration(found)).checks;
  }

  async function verdicts(variables: string, rest = HEALTH_CHECK): Promise<Record<string, string>> {
    await writeFile(file, `${HEAD}${rest}[vars]\nHALO_CLUSTER = "halo"\n${variables}`);
    return Object.fromEntries((await check()).map(({ name, verdict, text }) => [name, `${verdict}: ${text}`]));
  }

  const SHAPE = 'HALO_SHARDS = "2"\nHALO_REPLICAS = "3"\nHALO_PLACEMENT = "spread"\n';

  test("passes if it is valid", async () => {
    expect(await verdicts(SHAPE)).toMatchObject({
      configuration: "pass: 2 shards × 3 replicas in weur, eeur, enam",
      classes: "pass: HaloReplica and HaloDirectory are declared",
      entry: "pass: index.ts exports Halo's classes",
      "health check": "pass: scheduled: */10 * * * *",
    });
  });

  test("warns if no health check runs", async () => {
    expect((await verdicts(SHAPE, ""))["health check"]).toMatch(/^warn: no cron trigger/);
    await writeFile(path.join(directory, "index.ts"), ENTRY.replace("default, ", ""));
    expect((await verdicts(SHAPE))["health check"]).toMatch(
      /^warn: the `scheduled` handler in index.ts does not call Halo/,
    );
    await writeFile(path.join(directory, "index.ts"), `${ENTRY.replace("default, ", "")}\nexport default {};`);
    expect((await verdicts(SHAPE))["health check"]).toBe("warn: index.ts has no `scheduled` handler");
  });

  test.for([
    ["pass", "halo-cache/worker", "export default createHandler();"],
    ["pass", "halo-cache/worker", 'export default createHandler({\n  basePath: "/cache",\n});'],
    ["pass", "halo-cache/worker", "const http = createHandler();\nexport default http;"],
    ["warn", "halo-cache/worker", "const http = createHandler();\nexport default { fetch: http.fetch };"],
    ["warn", "halo-cache/worker", "const http = createHandler();\nexport default http2;"],
    ["warn", "another-framework", "export default createHandler();"],
  ])("gives the health check a %s with createHandler of %s in %j", async ([verdict, module, code]) => {
    const head = `${ENTRY.replace("default, ", "")}\nimport { createHandler } from "${module}";\n`;
    await writeFile(path.join(directory, "index.ts"), head + code);
    expect((await verdicts(SHAPE))["health check"]).toMatch(new RegExp(`^${verdict}: `));
  });

  test("fails with the line to add if the entry or the configuration lacks the classes, or the date is too old", async () => {
    await writeFile(path.join(directory, "index.ts"), "export default {};");
    await writeFile(file, 'name = "app"\nmain = "index.ts"\ncompatibility_date = "2025-01-01"\n');
    const failed = (await check()).filter(({ verdict }) => verdict === "fail");
    expect(failed.map(({ name, advice }) => [name, advice])).toEqual([
      ["platform", 'change it to compatibility_flags = ["request_cf_overrides_cache_rules", "enable_ctx_exports"]'],
      ["classes", expect.stringContaining('[[migrations]] tag = "halo-1" new_sqlite_classes')],
      ["entry", expect.stringContaining("export { HaloReplica, HaloDirectory, HaloEntrypoint, HaloAdmin }")],
    ]);
  });

  test("fails if only HaloEntrypoint is missing, because `ctx.exports` then has no binding", async () => {
    await writeFile(
      path.join(directory, "index.ts"),
      'export { HaloReplica, HaloDirectory } from "halo-cache/worker";',
    );
    expect((await verdicts(SHAPE)).entry).toBe("fail: index.ts does not export all of Halo's classes");
  });

  test("asks for HaloKV if the Worker has a binding to its own", async () => {
    const entryWith = async (code: string, service: string) => {
      await writeFile(path.join(directory, "index.ts"), code);
      const binding = `{ binding = "SESSIONS", service = "${service}", entrypoint = "HaloKV" }`;
      await writeFile(file, `name = "app"\nmain = "index.ts"\nservices = [${binding}]\n`);
      return (await check()).find(({ name }) => name === "entry");
    };
    const classes = 'export { HaloReplica, HaloDirectory, HaloEntrypoint } from "halo-cache/worker";';
    const line = 'export { HaloKV } from "halo-cache/kv/worker";';
    expect((await entryWith("", "app"))?.advice).toContain(
      'HaloEntrypoint, HaloAdmin, HaloKV } from "halo-cache/kv/worker"',
    );
    expect(await entryWith(classes, "app")).toMatchObject({ verdict: "fail", advice: `it needs the line: ${line}` });
    expect((await entryWith(classes + line, "app"))?.verdict).toBe("pass");
    expect((await entryWith(classes, "other"))?.verdict).toBe("pass");
  });

  test("fails with the Worker's own message if variables are invalid", async () => {
    expect((await verdicts(SHAPE.replace('"3"', '"2"'))).configuration).toMatch(/^fail: HALO_REPLICAS is "2"/);
    expect((await verdicts(`${SHAPE}HALO_LEASE_MS = "no"\n`)).configuration).toMatch(/^fail: HALO_LEASE_MS/);
  });

  test("lists every invalid variable, and warns of unknown names", async () => {
    const wrong = 'HALO_STORAGE_BYTES_MAX = "1GB"\nHALO_LEASE_MS = "50"\n';
    const { configuration } = await verdicts(`${SHAPE}${wrong}`);
    expect(configuration).toMatch(/^fail: HALO_STORAGE_BYTES_MAX is "1GB": .*; HALO_LEASE_MS is "50": /);
    expect((await verdicts(`${SHAPE}HALO_LEASEMS = "300"\n`)).variables).toMatch(/^warn: .*HALO_LEASEMS/);
  });

  test("fails if the deployment would refuse the secrets, without repeating them", async () => {
    await mkdir(path.join(directory, ".halo"));
    await writeFile(path.join(directory, ".halo", "secrets.json"), '{"HALO_TOKEN":"short-secret"}');
    const { "deployment secrets": secrets } = await verdicts(SHAPE);
    expect(secrets).toMatch(/^fail: .*HALO_TOKEN is invalid/);
    expect(secrets).not.toContain("short-secret");
  });

  test("describes the cluster, and warns of a single replica's price", async () => {
    const one = 'HALO_SHARDS = "2"\nHALO_REPLICAS = "1"\n';
    expect((await verdicts(one)).configuration).toMatch(/^pass: .*unavailable while its object is down/);
    expect((await verdicts(SHAPE)).configuration).toBe("pass: 2 shards × 3 replicas in weur, eeur, enam");
  });

  test("fails with Wrangler's reason if Wrangler refuses a field", async () => {
    expect((await verdicts(SHAPE, "[triggers]\ncrons = 1\n")).configuration).toMatch(/^fail: .*crons/s);
  });

  test("fails with one line if the file is not TOML", async () => {
    await writeFile(file, "name = \n[[[");
    expect((await check())[0]?.verdict).toBe("fail");
  });

  test("warns of development secrets that other users can read, and of a missing token", async () => {
    const secrets = path.join(directory, ".dev.vars");
    await writeFile(secrets, "HALO_TOKEN=long-enough-for-a-token\n", { mode: 0o600 });
    expect((await verdicts(SHAPE))["development secrets"]).toMatch(/^pass/);
    await chmod(secrets, 0o644);
    expect((await verdicts(SHAPE))["development secrets"]).toMatch(/^warn: .* readable by other users/);
    await writeFile(secrets, "HALO_TOKEN=x\n");
    expect((await verdicts(SHAPE))["development secrets"]).toMatch(/^fail: .*HALO_TOKEN is invalid: expected 16/);
    await writeFile(secrets, "OTHER=1\n");
    expect((await verdicts(SHAPE))["development secrets"]).toMatch(/^warn: .*no HALO_TOKEN/);
  });
});

test("checks the running cluster of a clone only in that clone, or if the user names it", async () => {
  const server = createServer((_, response) => response.writeHead(401).end());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const project = await createProject({});
  const environment = { XDG_CONFIG_HOME: project.directory };
  await announce({ url, token: "token-of-the-running" }, environment);
  const doctor = async (...args: string[]) =>
    (await halo(["doctor", "--config", ...args], undefined, environment)).stdout;
  const running = `${url} (running in ${path.resolve(projectRoot)})`;
  expect(await doctor(project.file)).toContain(`not checked: ${running} belongs to another project`);
  expect(await doctor(project.file, "--url", url)).toContain(`  ${url} (--url)`);
  expect(await doctor(path.join(projectRoot, "wrangler.toml"))).toContain(`  ${running}\n`);
});
