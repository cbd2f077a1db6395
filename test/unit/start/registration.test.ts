// The entry by which `wrangler dev` and Vite find the cluster of `npm start`, and by which --local finds them.

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { devRegistries, registryOf } from "../../../cli/local/dev-registries.ts";
import { mirrorEntry, register, STALE_MS } from "../../../tools/start/registration.ts";
import { homeIn } from "../../support/home.ts";

describe("the entry in the user's dev registry", () => {
  let [directory, source, target] = ["", "", ""];

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    directory = mkdtempSync(path.join(tmpdir(), "halo-test-"));
    [source, target] = [path.join(directory, "edge"), path.join(directory, "halo")];
    writeFileSync(source, '{"port": 1}');
    for (const [name, value] of Object.entries(homeIn(directory))) vi.stubEnv(name, value);
  });

  afterEach(() => {
    vi.useRealTimers();
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });

  test("follows a respawn of the edge, and is removed at the end", () => {
    const withdraw = mirrorEntry(source, target);
    expect(JSON.parse(readFileSync(target, "utf8"))).toMatchObject({ port: 1 });
    writeFileSync(source, '{"port": 2}');
    vi.runOnlyPendingTimers();
    expect(JSON.parse(readFileSync(target, "utf8"))).toMatchObject({ port: 2 });
    withdraw();
    expect(existsSync(target)).toBe(false);
  });

  test("is in ~/.wrangler if that folder exists, and is withdrawn from every registry", () => {
    const legacy = path.join(homeIn(directory).HOME, ".wrangler");
    mkdirSync(legacy, { recursive: true });
    const withdraw = register(source, "halo");
    expect(existsSync(path.join(legacy, "registry/halo"))).toBe(true);
    withdraw();
    expect(registryOf("halo")).toBeUndefined();
  });

  test.each([0, 1])("of a killed server in registry %i does not hide a running one in the other", (killed) => {
    const withdraw = register(source, "shop");
    const earlier = new Date(Date.now() - 5_000);
    utimesSync(`${devRegistries()[killed]}/shop`, earlier, earlier);
    expect(registryOf("shop")).toBe(devRegistries()[1 - killed]);
    withdraw();
  });

  test("is neither replaced nor removed while another process keeps it fresh", () => {
    writeFileSync(target, "another");
    mirrorEntry(source, target)();
    expect(readFileSync(target, "utf8")).toBe("another");
  });

  test("replaces that of a killed `npm start` at once, but not that of a running one", () => {
    const portAfter = (haloPid: number) => {
      writeFileSync(target, JSON.stringify({ port: 9, haloPid }));
      const withdraw = mirrorEntry(source, target);
      const { port } = JSON.parse(readFileSync(target, "utf8"));
      withdraw();
      return port;
    };
    expect([process.ppid, spawnSync(process.execPath, ["--version"]).pid].map(portAfter)).toEqual([9, 1]);
  });

  test("replaces that of a process which has stopped touching it", () => {
    writeFileSync(target, "another");
    const withdraw = mirrorEntry(source, target);
    const stale = new Date(Date.now() - STALE_MS - 1_000);
    utimesSync(target, stale, stale);
    vi.runOnlyPendingTimers();
    expect(JSON.parse(readFileSync(target, "utf8"))).toMatchObject({ port: 1 });
    withdraw();
  });
});
