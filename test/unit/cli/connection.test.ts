// How a command chooses its cluster, that it sends a token only to its own cluster, and the profiles file.

import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { chooseTarget } from "../../../cli/connection.ts";
import {
  checkedToken,
  checkedUrl,
  type Profiles,
  profilesPath,
  readProfiles,
  writeProfiles,
} from "../../../cli/profiles.ts";

const PROFILES: Profiles = {
  version: 1,
  current: "live",
  profiles: {
    live: { url: "https://live.example", token: "token-of-live", namespace: "shop" },
    test: { url: "https://test.example", token: "token-of-test" },
  },
};
const NONE: Profiles = { version: 1, profiles: {} };

describe("the cluster of a command", () => {
  test("comes from the profile in use", () => {
    expect(chooseTarget({}, {}, PROFILES)).toMatchObject({
      url: "https://live.example",
      token: "token-of-live",
      namespace: "shop",
    });
  });

  test("comes from the environment rather than from the profile in use", () => {
    const environment = { HALO_URL: "https://other.example/", HALO_TOKEN: "token-of-other" };
    expect(chooseTarget({}, environment, PROFILES)).toMatchObject({
      url: "https://other.example",
      token: "token-of-other",
      namespace: undefined,
    });
  });

  test("comes from --profile rather than from anything else", () => {
    const environment = { HALO_URL: "https://other.example", HALO_TOKEN: "token-of-other" };
    expect(chooseTarget({ profile: "test" }, environment, PROFILES)).toMatchObject({
      url: "https://test.example",
      token: "token-of-test",
    });
  });

  test("never gets another cluster's token: a URL without a token needs a profile with the same URL", () => {
    expect(() => chooseTarget({}, { HALO_URL: "https://evil.example" }, PROFILES)).toThrow(/set HALO_TOKEN/);
    expect(() => chooseTarget({ url: "https://evil.example" }, {}, PROFILES)).toThrow(/set HALO_TOKEN/);
    expect(() => chooseTarget({ url: "https://live.example:444" }, {}, PROFILES)).toThrow(/set HALO_TOKEN/);
    expect(chooseTarget({ url: "https://test.example/" }, {}, PROFILES).token).toBe("token-of-test");
  });

  test("is by default the one that runs on this machine, with its own token", () => {
    const running = { url: "http://127.0.0.1:8787", token: "token-of-the-running", clone: "/halo" };
    expect(chooseTarget({}, { HALO_TOKEN: "token-of-other" }, NONE, running)).toMatchObject(running);
    expect(chooseTarget({ url: running.url }, {}, NONE, running).token).toBe(running.token);
    expect(chooseTarget({}, {}, PROFILES, running).url).toBe("https://live.example");
    expect(() => chooseTarget({ url: "https://evil.example" }, {}, NONE, running)).toThrow(/set HALO_TOKEN/);
  });

  test("is required: without one, the command fails and explains the options", () => {
    expect(() => chooseTarget({}, {}, NONE)).toThrow(/no cluster selected/);
    expect(() => chooseTarget({ profile: "toString" }, {}, PROFILES)).toThrow(/there is no profile/);
    expect(() => chooseTarget({ profile: "live", url: "https://a.example" }, {}, PROFILES)).toThrow(
      /expected either --profile or --url/,
    );
  });
});

describe("an invalid value", () => {
  test("is refused as a URL", () => {
    for (const url of ["", "live.example", "ftp://a", "https://u:p@a.example", "https://a.example?x", "https://a#b"]) {
      expect(() => checkedUrl(url), url).toThrow();
    }
    expect(checkedUrl("http://127.0.0.1:8787//")).toBe("http://127.0.0.1:8787");
  });

  test("is refused as a token, without repeating it in the message", () => {
    for (const token of ["", " ", "se cret", "secret\u001b", "secrét"]) {
      expect(() => checkedToken(token)).toThrow(/^(?!.*secr).*$/);
    }
    expect(checkedToken(" secret\n")).toBe("secret");
  });
});

describe("the profiles file", () => {
  let directory: string;
  let file: string;

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    file = profilesPath({ XDG_CONFIG_HOME: directory });
  });

  afterEach(async () => {
    await rm(directory, { recursive: true, force: true });
  });

  test("is in the directory of the XDG specification", () => {
    expect(profilesPath({ XDG_CONFIG_HOME: "/config" })).toBe("/config/halo/profiles.json");
    expect(profilesPath({ XDG_CONFIG_HOME: "relative" })).toMatch(/\/\.config\/halo\/profiles\.json$/);
  });

  test("is read as written, is readable only by its owner, and leaves no temporary file", async () => {
    await writeProfiles(file, PROFILES);
    await writeProfiles(file, PROFILES);
    expect(await readProfiles(file)).toEqual(PROFILES);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(await readdir(path.dirname(file))).toEqual(["profiles.json"]);
  });

  test("is refused if other users can read it", async () => {
    await writeProfiles(file, PROFILES);
    await chmod(file, 0o644);
    await expect(readProfiles(file)).rejects.toThrow(/other users can read it: run chmod 600/);
  });

  test("is refused and left unchanged if it is invalid", async () => {
    await writeProfiles(file, PROFILES);
    await writeFile(file, "{");
    await expect(readProfiles(file)).rejects.toThrow(/not a valid profiles file/);
    expect(await readFile(file, "utf8")).toBe("{");
  });

  test("may be missing", async () => {
    expect(await readProfiles(file)).toEqual(NONE);
  });
});
