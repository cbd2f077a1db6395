// The programs of the container, as its build writes them, without an image. For the image itself, see
// `npm run test:container`.

import { spawnSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { text as textOf } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { text } from "../../client/index.ts";
import { DISK_CHECK_MS, LOW_DISK_FILE } from "../../tools/container/disk-space.ts";
import { tryLock } from "../../tools/local/lock.ts";
import { startOrigin } from "../../tools/local/origin.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { clientOf, retryingFetch } from "./support/cluster.ts";
import { Command } from "./support/command.ts";
import { MOVED_SETTINGS, moveOutAndBack } from "./support/moving.ts";
import { beginUpload } from "./support/slow-upload.ts";

const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
const port = await freePort();
const cluster = { url: `http://${LOOPBACK}:${port}`, token: "token-of-the-container" };
const halo = clientOf(cluster);
let container: Command;
/** The directory of the container that was started last. */
let data: string;

async function start(volume: string, variables: Readonly<Record<string, string>>): Promise<void> {
  data = path.join(directory, volume);
  container = new Command(process.execPath, [path.join(directory, "main.js")], {
    ...variables,
    PORT: String(port),
    HALO_TOKEN: cluster.token,
    HALO_SHARDS: "1",
    HALO_DATA: data,
    XDG_CONFIG_HOME: directory,
    SSL_CERT_FILE: path.join(directory, "certificates.pem"),
  });
  await container.untilOutput(/"event":"started"/);
}

async function stop(): Promise<void> {
  if (container?.hasEnded === false) container.pressCtrlC();
  await container?.untilEnd();
}

/** Sends a request that `fetch` would refuse or repair, and returns the whole response. */
function raw(...lines: string[]): Promise<string> {
  const socket = connect(port, LOOPBACK);
  socket.write([...lines, "Connection: close", "", ""].join("\r\n"));
  return textOf(socket);
}

beforeAll(async () => {
  const build = new Command(process.execPath, ["tools/container/build.ts", directory]);
  expect(await build.untilEnd(), build.output).toBe(0);
  vi.stubEnv("PATH", `${path.join(directory, "bin")}${path.delimiter}${process.env.PATH}`);
  await start("first", MOVED_SETTINGS);
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await stop();
  await rm(directory, { recursive: true, force: true });
});

test("/readyz needs no token, and opens no other path", async () => {
  expect((await retryingFetch(`${cluster.url}/readyz?from=probe`, {})).status).toBe(200);
  expect((await fetch(`${cluster.url}/v1/kv/readyz`)).status).toBe(401);
});

test("a malformed or missing Host gets 400, but a probe needs none", async () => {
  for (const lines of [["Host: a b"], ["Host: a/v1/kv/x?"], ["Host: a:99999"], ["Host: u@a"], ["Host:"], []]) {
    expect(await raw("GET /v1/kv/a HTTP/1.1", ...lines), `${lines}`).toMatch(/^HTTP\/1.1 400 /);
    expect(await raw("GET /healthz HTTP/1.0", ...lines), `${lines}`).toMatch(/^HTTP\/1.0 200 /);
  }
  for (const target of ["/v1/kv/a", "http://b.test/v1/kv/a", "/x/../v1/kv/a"])
    expect(await raw(`GET ${target} HTTP/1.1`, "Host: [::1]:80")).toMatch(/^HTTP\/1.1 401 /);
});

test("a runtime that crashes is started again, with its data", async () => {
  await halo.set("before", "the crash", text);
  const [, pid] = await container.untilOutput(/"pid":(\d+)/);
  process.kill(Number(pid), "SIGKILL");
  await container.untilOutput(/"event":"crashed".*"event":"started"/s);
  expect(await halo.get("before", text)).toBe("the crash");
});

const marker = path.join(directory, "first", "data/do", LOW_DISK_FILE);
const failureOfWrite = () => halo.set("grows", "value", text).then(undefined, (error: unknown) => error);

test("race: a follower that last checked a full volume does not stop writes after the leader has found space", async () => {
  // At this pace, every replica that a write reaches checks the volume.
  const slowly = { timeout: 60_000, interval: 2 * DISK_CHECK_MS };
  await writeFile(marker, "");
  await expect.poll(failureOfWrite, slowly).toMatchObject({ status: 507 });
  await rm(marker);
  await expect.poll(failureOfWrite, { timeout: 60_000 }).not.toBeInstanceOf(Error);
  for (let count = 0; count < 6; count++) expect(await failureOfWrite()).not.toBeInstanceOf(Error);
});

function capacityCheck(): string | undefined {
  const env = { ...process.env, HALO_URL: cluster.url, HALO_TOKEN: cluster.token };
  const { stdout } = spawnSync(path.join(directory, "bin/halo-cache"), ["doctor"], { cwd: directory, env });
  return /^.* capacity .*$/m.exec(String(stdout))?.[0];
}

test("on a nearly full volume, writes get 507, while reads and deletes go on", async () => {
  expect(capacityCheck()).not.toMatch(/volume/);
  for (const key of ["read", "deleted"]) await halo.set(key, 1);
  await writeFile(marker, "");
  expect(capacityCheck()).toMatch(/volume is nearly full/);
  const refusal = { status: 507, slug: "storage-full", message: expect.stringContaining("volume is nearly full") };
  await expect.poll(failureOfWrite, { timeout: 60_000 }).toMatchObject(refusal);
  expect(await halo.get("read")).toBe(1);
  await halo.delete("deleted");
  expect(await halo.get("deleted")).toBeUndefined();
  await rm(marker);
  await expect.poll(failureOfWrite, { timeout: 60_000 }).not.toBeInstanceOf(Error);
  await Promise.all(["read", "grows"].map((key) => halo.delete(key)));
});

test("the export of one namespace does not tell the settings of the others", async () => {
  const headers = { Authorization: `Bearer ${cluster.token}` };
  const exported = async (query: string) =>
    (await retryingFetch(`${cluster.url}/admin/v1/export${query}`, { headers })).text();
  expect(await exported("")).toContain("HALO_NAMESPACES");
  expect(await exported("?namespace=one")).toMatch(/^\{"halo":"export".*"cursor":null,"evict":\{\},"revision":\d+\}\n/);
});

test("the example moves settings and lifetimes to a deployment, and back to a new container", async () => {
  await moveOutAndBack(cluster, directory, async (variables) => {
    await stop();
    await start("second", variables);
  });
});

test("a signal lets a request that has begun finish, and every line of the log is JSON", async () => {
  const finish = await beginUpload(cluster, "a");
  container.pressCtrlC();
  await container.untilOutput(/"event":"stopping"/);
  expect(await finish()).toBe(201);
  expect(await container.untilEnd()).toBe(0);
  const events = container.output
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).event);
  expect(events.at(-1)).toBe("stopped");
});

test.for([
  ["", "http://site.test 127.0.0.1"],
  ["127.0.0.0/8", "https://site.test 192.0.2.7"],
])("as a proxy that trusts '%s', it tells the origin %s", async ([trusted = "", told], { onTestFinished }) => {
  const origin = await startOrigin(({ headers }, response) =>
    response.end(`${headers["x-forwarded-proto"]}://${headers["x-forwarded-host"]} ${headers["x-forwarded-for"]}`),
  );
  onTestFinished(origin.stop);
  onTestFinished(stop);
  await stop();
  await start("second", { HALO_ORIGIN: origin.url, HALO_TRUSTED_PROXIES: trusted });
  const claims = ["X-Forwarded-For: 192.0.2.7", "X-Forwarded-Proto: https", "CF-Connecting-IP: 192.0.2.8"];
  expect(await raw("GET /me HTTP/1.1", "Host: site.test", "Cookie: a=b", ...claims)).toContain(told);
});

test("several homes keep their data across a restart, and the health check covers them", async ({ onTestFinished }) => {
  const variables = { HALO_HOME: "weur,enam,oc" };
  const homes = [halo, halo.at("oc")];
  const getFromAll = () => Promise.all(homes.map((home) => home.get("key")));
  onTestFinished(stop);
  await start("homes", variables);
  for (const [value, home] of homes.entries()) await home.set("key", value, { tags: ["tag"] });
  await stop();

  await start("homes", variables);
  await container.untilOutput(/^(?=.*"event":"health_check")(?=.*"home":"oc")(?=.*"unreachable":0)/m);
  expect(await getFromAll()).toEqual([0, 1]);
  await halo.purge({ tags: ["tag"] });
  expect(await getFromAll()).toEqual([undefined, undefined]);
  const headers = { Authorization: `Bearer ${cluster.token}` };
  expect(await (await fetch(`${cluster.url}/admin/v1/homes`, { headers })).json()).toMatchObject({
    homes: [{ home: "weur" }, { home: "enam" }, { home: "oc" }],
  });
});

test("the Worker's own records reach the log", async () => {
  await start("second", { HALO_SLOW_MS: "1" });
  await container.untilOutput(/"event":"slow_request"/);
});

test("a container keeps its volume locked, and does not log `stopped`, until its last request has ended", async () => {
  const state = () => {
    const release = tryLock(data);
    release?.();
    return { isLocked: release === undefined, hasStopped: container.output.includes('"event":"stopped"') };
  };
  const finish = await beginUpload(cluster, "last");
  container.pressCtrlC();
  await container.untilOutput(/"event":"stopping"/);
  // A successor that got the lock now would open the databases to which this upload still writes.
  const whileDraining = state();
  expect(await finish()).toBe(201);
  expect(whileDraining).toEqual({ isLocked: true, hasStopped: false });
  expect(await container.untilEnd()).toBe(0);
  expect(state()).toEqual({ isLocked: false, hasStopped: true });
});
