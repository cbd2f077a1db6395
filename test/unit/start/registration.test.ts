// The entry by which `wrangler dev` finds the cluster of `npm start`.

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { mirrorEntry, STALE_MS } from "../../../tools/start/registration.ts";

describe("the entry in the user's dev registry", () => {
  let [directory, source, target] = ["", "", ""];

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    directory = mkdtempSync(path.join(tmpdir(), "halo-test-"));
    [source, target] = [path.join(directory, "edge"), path.join(directory, "halo")];
    writeFileSync(source, '{"port": 1}');
  });

  afterEach(() => {
    vi.useRealTimers();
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
