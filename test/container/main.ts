// `npm run test:container`: builds the image and tests it as its users would meet it. Needs root, and the Debian
// packages buildah, mmdebstrap and runc. Takes some minutes, so `npm test` does not run it.

import { strict as assert } from "node:assert";
import { execFile, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { chown, mkdir, mkdtemp, writeFile } from "node:fs/promises";
import path from "node:path";
import { parseArgs, promisify } from "node:util";
import type { Endpoint } from "../../cli/local/running.ts";
import { Halo, text } from "../../client/index.ts";
import { DATA_FORMAT } from "../../tools/container/data-directory.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { stateDir } from "../../tools/local/project.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { judge } from "../../verification/checkers/judge.ts";
import { ChaosClient } from "../chaos/client.ts";
import { Dice } from "../chaos/dice.ts";
import { Recorder } from "../chaos/recorder.ts";
import { judgementProblems } from "../chaos/report.ts";
import { readBack } from "../chaos/run.ts";
import { MOVED_SETTINGS, moveOutAndBack } from "../cluster/support/moving.ts";
import { beginUpload, UPLOADED } from "../cluster/support/slow-upload.ts";
import { Container, type ContainerOptions } from "./container.ts";
import { Images } from "./image.ts";

const KILLS = 3;
const CLIENTS = 8;
/** Operations of all clients between two kills. */
const OPERATIONS = 500;
const READY_TIMEOUT_MS = 60_000;
/** What the image may add to its base. */
const ADDED_BYTES_MAX = 330_000_000;
const END_MS_MAX = 10_000;
const SMALL_DISK_BYTES = 60_000_000;
/** The smallest volume that docs/operate/container.md allows for three replicas. */
const ONE_SHARD_DISK_BYTES = 3 * 64 * 1024 * 1024;
const VALUE_BYTES = 600_000;

const { values } = parseArgs({ options: { base: { type: "string" } } });
const programs = ["buildah", "runc", ...(values.base === undefined ? ["mmdebstrap"] : [])];
const missing = programs.filter((program) => spawnSync(program, ["--version"]).error !== undefined);
if (missing.length > 0) {
  console.error(`this test needs ${missing.join(", ")}: on Debian, run \`apt-get install ${missing.join(" ")}\``);
  process.exit(2);
}
await mkdir(stateDir, { recursive: true });
const directory = await mkdtemp(path.join(stateDir, "container-"));
const images = new Images(directory);
const containers: Container[] = [];
try {
  await step("builds the image", () => images.build(values.base));
  const image = await images.config();
  const [size, baseSize] = await images.sizes();
  console.log(`   ${megabytes(size)} MB, of which the base has ${megabytes(baseSize)}`);
  assert.ok(size - baseSize <= ADDED_BYTES_MAX, "the image is too large");
  const [owner = 0, group = 0] = image.User.split(":").map(Number);
  const ownedDirectory = async (name: string) => {
    const made = path.join(directory, name);
    await mkdir(made);
    await chown(made, owner, group);
    return made;
  };

  const port = await freePort();
  const common = { image, directory, rootfs: await images.mount() };
  const data = await ownedDirectory("data");
  const secret = path.join(data, "secret");
  const cluster: Endpoint = { url: `http://${LOOPBACK}:${port}`, token: newToken() };
  await writeFile(secret, `${cluster.token}\n`);
  const environment = { ...MOVED_SETTINGS, PORT: String(port), HALO_TOKEN_FILE: "/data/secret" };
  const start = async (more: Partial<ContainerOptions> = {}) => {
    const startMs = performance.now();
    const container = new Container({ ...common, data, environment, ...more });
    containers.push(container);
    await untilReady(cluster, container);
    return { container, ms: Math.round(performance.now() - startMs) };
  };

  let { container, ms } = await start();
  container.run("node", "/halo/ready.js");
  console.log(`   ready after ${ms} ms`);

  await step("starts without any setting, and has its console", async () => {
    const place = { url: `http://${LOOPBACK}:${await freePort()}`, token: "" };
    const plain = new Container({ ...common, data: SMALL_DISK_BYTES, environment: { PORT: new URL(place.url).port } });
    containers.push(plain);
    await untilReady(place, plain);
    await new Halo({ url: place.url, token: plain.run("cat", "/data/token").trim() }).set("a", "b", text);
    plain.run("halo-cache", "status");
    assert.match(await (await fetch(`${place.url}/console`)).text(), /<!doctype html>/i);
    await plain.remove();
  });

  await step("follows an edit of HALO_SHARDS, and runs its health check for no visitor", async () => {
    const place = { url: `http://${LOOPBACK}:${await freePort()}`, token: newToken() };
    const edited = await ownedDirectory("edited");
    for (const shards of [1, 2]) {
      const variables = { PORT: new URL(place.url).port, HALO_TOKEN: place.token, HALO_SHARDS: String(shards) };
      const one = new Container({ ...common, data: edited, environment: variables });
      containers.push(one);
      await untilReady(place, one);
      const status = () => JSON.parse(one.run("halo-cache", "status", "--json"));
      await until("it has the shards", () => status().shards.length === shards, { timeoutMs: 30_000 });
      const guessed = await fetch(place.url, { headers: { "Halo-Cron": "a guess" }, redirect: "manual" });
      assert.equal(guessed.headers.get("Location"), "/console");
      one.signal("TERM");
      assert.equal(await one.untilEnded(), 0);
    }
  });

  await step("refuses each bad start with one line", async () => {
    const free = { PORT: String(await freePort()) };
    const empty = await ownedDirectory("empty");
    const newer = await ownedDirectory("newer");
    await writeFile(path.join(newer, "format"), `${DATA_FORMAT + 1}\n`);
    const foreign = path.join(directory, "foreign");
    await mkdir(foreign);
    const restored = await ownedDirectory("restored");
    await mkdir(path.join(restored, "data/do"), { recursive: true });
    const shortToken = await ownedDirectory("short-token");
    await writeFile(path.join(shortToken, "token"), "short\n");
    const cases: readonly [Partial<ContainerOptions>, RegExp][] = [
      [{ data, environment: free }, /\/data is in use by another Halo instance: stop it first/],
      [{ data: empty, environment: { PORT: String(port) } }, /port \d+ is in use/],
      [{ data: empty, environment: { ...free, HALO_TOKEN: "short" } }, /HALO_TOKEN is invalid: expected 16 to 512/],
      [{ data: empty, environment: { ...free, HALO_TOKEN: "" } }, /HALO_TOKEN is empty: set it/],
      [{ data: empty, environment: { ...free, HALO_TOKEN_FILE: "/none" } }, /cannot read \/none \(ENOENT\)/],
      [{ data: newer, environment: free }, /written by a newer Halo .*: start the newer image/],
      [{ data: restored, environment: free }, /not writable by user 10001/],
      [{ data: shortToken, environment: free }, /token holds no valid token: remove the file/],
      [{ data: foreign, environment: free }, /not writable by user 10001/],
      [{ data: empty, environment: free, isDataReadOnly: true }, /read-only: mount a writable volume/],
      [{ data: 8_000_000, environment: free }, /\/data is full: free at least 16 MiB/],
    ];
    for (const [options, problem] of cases) {
      const refused = new Container({ ...common, data, environment, ...options });
      containers.push(refused);
      assert.equal(await refused.untilEnded(), 1);
      const lines = refused.output.trim().split("\n");
      assert.equal(lines.length, 1, refused.output);
      assert.match(JSON.parse(lines[0] ?? "").message, problem);
    }
  });

  await step(`loses nothing when it is killed ${KILLS} times under load`, async () => {
    const recorder = await Recorder.open(undefined);
    const keys = Array.from({ length: 40 }, (_, number) => `chaos/${number}`);
    const clients = Array.from(
      { length: CLIENTS },
      (_, number) => new ChaosClient(number, cluster, keys, recorder, new Dice(number)),
    );
    const running = clients.map((client) => client.run());
    const untilWorked = async () => {
      const succeeded = () => recorder.operations.filter(({ outcome }) => outcome === "ok").length;
      const before = succeeded();
      await until("clients get through", () => succeeded() >= before + OPERATIONS, { timeoutMs: READY_TIMEOUT_MS });
    };
    try {
      for (let kill = 0; kill < KILLS; kill += 1) {
        await untilWorked();
        container.signal("KILL");
        await container.untilEnded();
        ({ container, ms } = await start());
        console.log(`   ready again after ${ms} ms`);
      }
      await untilWorked();
    } finally {
      for (const client of clients) client.stop();
      await Promise.all(running);
      for (const client of clients) client.close();
    }
    assert.deepEqual(await readBack(cluster, keys, recorder, CLIENTS), []);
    const judgement = judge(recorder.operations);
    console.log(`   ${judgement.operations} operations on ${judgement.keys} keys`);
    assert.deepEqual(judgementProblems(judgement), []);
  });

  await step("keeps what it has acknowledged when its disk gets full", async () => {
    const freePortText = String(await freePort());
    const place = { url: `http://${LOOPBACK}:${freePortText}`, token: cluster.token };
    const variables = { PORT: freePortText, HALO_TOKEN: cluster.token, HALO_SHARDS: "1" };
    const small = new Container({ ...common, data: ONE_SHARD_DISK_BYTES, environment: variables });
    containers.push(small);
    await untilReady(place, small);
    const headers = { Authorization: `Bearer ${place.token}` };
    const body = randomBytes(VALUE_BYTES);
    const put = (url: string) => fetch(url, { method: "PUT", headers, body });
    const stored = [`${place.url}/v1/kv/first`];
    assert.ok((await put(`${place.url}/v1/kv/first`)).ok);
    small.run("sh", "-c", `head -c ${ONE_SHARD_DISK_BYTES / 2} /dev/zero > /data/filler`);
    for (;;) {
      const url = `${place.url}/v1/kv/${stored.length}`;
      const { ok, status } = await put(url);
      if (!ok) {
        // On so small a volume, the writes may use up the reserve between two checks of the free space.
        assert.ok(status === 507 || status === 503, `status ${status}`);
        break;
      }
      stored.push(url);
      assert.ok(stored.length * VALUE_BYTES < ONE_SHARD_DISK_BYTES, "more fits onto the disk than it has");
    }
    small.run("rm", "/data/filler");
    await untilReady(place, small);
    await until("it takes writes", async () => (await put(`${place.url}/v1/kv/again`)).ok, {
      timeoutMs: READY_TIMEOUT_MS,
    });
    for (const url of stored) {
      assert.deepEqual(Buffer.from(await (await fetch(url, { headers })).arrayBuffer()), body);
    }
    console.log(`   ${stored.length} values were acknowledged`);
    await small.remove();
  });

  const halo = new Halo({ url: cluster.url, token: cluster.token });
  await step("finishes a request that has begun, and ends", async () => {
    const finish = await beginUpload(cluster, "slow");
    const startMs = performance.now();
    container.signal("TERM");
    await until("it stops", () => container.output.includes('"event":"stopping"'), { timeoutMs: END_MS_MAX });
    assert.equal(await finish(), 201);
    assert.equal(await container.untilEnded(), 0);
    assert.ok(performance.now() - startMs < END_MS_MAX);
    for (const line of container.output.trim().split("\n")) assert.equal(typeof JSON.parse(line).event, "string", line);
  });

  await step("upgrades to another image on the same data, and back", async () => {
    const next = await images.mount();
    await promisify(execFile)("sed", ["-i", 's/"0\\.1\\.0"/"0.2.0"/', `${next}/halo/main.js`]);
    ({ container } = await start({ rootfs: next }));
    assert.match(container.output, /"version":"0\.2\.0"/);
    assert.equal(await halo.get("slow", text), UPLOADED);
    await halo.set("new", "by the next version", text, { ttlMs: 3_600_000 });
    container.signal("TERM");
    assert.equal(await container.untilEnded(), 0);
    ({ container } = await start());
    assert.equal(await halo.get("new", text), "by the next version");
  });

  await step("moves its settings and values to another cluster, and back to a new container", async () => {
    assert.match(container.run("halo-cache", "get", "new"), /by the next version/);
    await moveOutAndBack(cluster, directory, async (variables) => {
      await container.remove();
      const fresh = { ...variables, PORT: String(port), HALO_TOKEN: cluster.token };
      ({ container } = await start({ data: await ownedDirectory("returned"), environment: fresh }));
    });
    assert.match(container.run("halo-cache", "get", "slow"), new RegExp(UPLOADED));
    assert.equal(container.run("sh", "-c", 'grep -rlF -e "$HALO_TOKEN" /data || true'), "");
    assert.match(container.run("halo-cache", "export", "--force", "/data/backup.ndjson"), /complete and verified/);
  });
  console.log("the container works");
} catch (error) {
  console.error(containers.at(-1)?.output.slice(-5_000));
  throw error;
} finally {
  for (const container of containers) await container.remove();
  await images.remove();
}

async function step(what: string, run: () => Promise<void>): Promise<void> {
  const startMs = performance.now();
  console.log(what);
  await run();
  console.log(`   done in ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
}

function megabytes(bytes: number): number {
  return Math.round(bytes / 1e6);
}

async function untilReady({ url }: Endpoint, container: Container): Promise<void> {
  await until("the container is ready", async () => (await fetch(`${url}/readyz`)).ok, { timeoutMs: READY_TIMEOUT_MS });
  await container.untilStarted();
}
