// How a command chooses its cluster, and that it sends a token only to its own cluster.

import { mkdtemp, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { homedir, tmpdir } from "node:os";
import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { chooseTarget } from "../../../cli/connection.ts";
import { EXIT } from "../../../cli/exit.ts";
import { writePrivately } from "../../../cli/files/partial-file.ts";
import { userDirectory } from "../../../cli/local/directories.ts";
import { HAS_FILE_MODES } from "../../support/file-modes.ts";

describe("the cluster of a command", () => {
  const running = { url: "http://127.0.0.1:8787", token: "token-of-the-running", clone: "/halo" };

  test("comes from --url, or else from HALO_URL", () => {
    const environment = { HALO_URL: "https://other.example/", HALO_TOKEN: "token-of-other" };
    expect(chooseTarget({}, environment, running)).toMatchObject({
      url: "https://other.example",
      token: "token-of-other",
    });
    expect(chooseTarget({ url: "https://test.example" }, environment, running).url).toBe("https://test.example");
  });

  test("is by default the one that runs on this machine, with its own token", () => {
    expect(chooseTarget({}, { HALO_TOKEN: "token-of-other" }, running)).toMatchObject(running);
    expect(chooseTarget({ url: running.url }, {}, running).token).toBe(running.token);
  });

  test.each(["https://evil.example", "http://127.0.0.1:444"])("never gets another cluster's token: %s", (url) => {
    expect(() => chooseTarget({}, { HALO_URL: url }, running)).toThrow(/set HALO_TOKEN/);
    expect(() => chooseTarget({ url }, {}, running)).toThrow(/set HALO_TOKEN/);
  });

  test("is required: without one, the command fails and explains the options", () => {
    expect(() => chooseTarget({}, {})).toThrow(/no cluster selected/);
  });
});

describe("an invalid value", () => {
  const targetOf = (url: string, HALO_TOKEN: string) => chooseTarget({ url }, { HALO_TOKEN });
  const refusal = (message: RegExp) =>
    expect.objectContaining({ exitCode: EXIT.usage, message: expect.stringMatching(message) });

  test("is refused as a URL", () => {
    for (const url of ["", "live.example", "ftp://a", "https://u:p@a.example", "https://a.example?x", "https://a#b"]) {
      expect(() => targetOf(url, "t"), url).toThrow(refusal(/^invalid URL/));
    }
    expect(targetOf("http://127.0.0.1:8787//", "t").url).toBe("http://127.0.0.1:8787");
  });

  test("is refused as a token, without repeating it in the message", () => {
    for (const token of ["se cret", "secret\u001b", "secrét"]) {
      expect(() => targetOf("https://a.example", token)).toThrow(refusal(/^invalid token(?!.*secr)/));
    }
    expect(targetOf("https://a.example", " secret\n").token).toBe("secret");
  });
});

test("the user's directory follows the XDG specification", () => {
  expect(userDirectory({ XDG_CONFIG_HOME: "/config" })).toBe(path.join("/config", "halo"));
  expect(userDirectory({ XDG_CONFIG_HOME: "relative" })).toBe(path.join(homedir(), ".config", "halo"));
});

test("a file with a token becomes readable only by its owner, and leaves no temporary file", async () => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = path.join(directory, "token");
  await writeFile(file, "old", { mode: 0o644 });
  await writePrivately(file, "new");
  expect(await readFile(file, "utf8")).toBe("new");
  if (HAS_FILE_MODES) expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect(await readdir(directory)).toEqual(["token"]);
});
