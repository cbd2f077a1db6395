// The real command with real pipes, signals and a limit on the size of files.

import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";
import { startStandIn } from "../../support/backup-stand-in.ts";

/** The export has about 1,172 KiB, so this limit takes effect within its last segment. */
const FULL_DISK = "ulimit -f 1100";

async function shell(script: string) {
  const { environment, sent, received, stop } = await startStandIn({ segments: 3, valueBytes: 300_000 });
  const cwd = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(stop);
  onTestFinished(() => rm(cwd, { recursive: true }));
  const setUp = `set -o pipefail; cli=("${process.execPath}" "${projectRoot}/cli/halo.js" --home weur)
    run() { "\${cli[@]}" "$@"; }; start() { "\${cli[@]}" "$@" & }`;
  const env = { PATH: process.env.PATH, XDG_CONFIG_HOME: cwd, ...environment };
  return { ...(await promisify(execFile)("bash", ["-c", `${setUp}\n${script}`], { cwd, env })), sent, received };
}

test.each([
  "run export - --json | run import -",
  "mkfifo pipe; start export pipe >&2; run import pipe && wait $! && test -p pipe",
])("all bytes arrive with: %s", async (script) => {
  const { stdout, sent, received } = await shell(script);
  expect([stdout, received]).toEqual(["3 stored, 0 skipped, 0 expired\n", sent]);
});

test("an import selects a prefix from standard input", async () => {
  const { stdout, received } = await shell("run export - | run import - --prefix 2 --json");
  expect(JSON.parse(stdout)).toMatchObject({ namespace: "", prefix: "2" });
  // Only one of the three values has arrived.
  expect(Math.floor(received.bytes / 400_000)).toBe(1);
});

test("a pipe that is cut fails the export, and the import sends nothing", async () => {
  const { stdout, received } = await shell(`run export - | head -n 3 | run import -; echo "\${PIPESTATUS[*]}"`);
  expect([stdout, received.bytes]).toEqual(["1 0 1\n", 0]);
});

test("a full disk keeps the earlier file, and the export continues later", async () => {
  const { stdout } = await shell(`echo old > all; (${FULL_DISK}; run export all --force); echo $?; cat all
    run export all --force --resume >&2; run import all; ls`);
  expect(stdout).toBe("1\nold\n3 stored, 0 skipped, 0 expired\nall\n");
});

test("a full disk fails an export to a redirected output", async () => {
  expect((await shell(`${FULL_DISK}; run export - > all; echo $?`)).stdout).toBe("1\n");
});

test.each([
  ["set key --file pipe", "3> pipe"],
  ["export pipe", "3< pipe; read -n 1 <&3"],
])("a signal ends `%s` while the other end does nothing", async (command, other) => {
  const { stdout, received } = await shell(`mkfifo pipe; start ${command}; exec ${other}; kill $!; wait $!; echo $?`);
  expect([stdout, received.bytes]).toEqual(["130\n", 0]);
});

test("a value comes from a pipe, and an endless input is refused", async () => {
  const { stdout, received } = await shell("run set a -f <(printf eggs) >&2; run set a -f /dev/zero; echo $?");
  expect([stdout, received.bytes]).toEqual(["2\n", 4]);
});
