// The folder `examples/template/` has what `npm create cloudflare` and "Deploy to Cloudflare" take from it, and is complete.

import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { parseEnv } from "node:util";
import { describe, expect, test } from "vitest";
import { DATE_TESTED } from "../../../cli/init/compatibility.ts";
import { CLASSES, missingParts, problemsOf, variablesOf } from "../../../cli/init/requirements.ts";
import { findConfiguration } from "../../../cli/project/configuration.ts";
import { readEntry } from "../../../cli/project/entry.ts";
import { readSettings } from "../../../settings/read.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { readWorkerConfig } from "../../../tools/local/worker-config.ts";

const template = path.join(projectRoot, "examples/template");
const read = (file: string) => readFileSync(path.join(template, file), "utf8");
const manifest = JSON.parse(read("package.json"));
const found = await findConfiguration(path.join(template, "wrangler.jsonc"));
const config = found?.config ?? {};

describe("template/", () => {
  test("needs nothing that `init` would add", async () => {
    const variables = { HALO_SHARDS: "1-64", HALO_REPLICAS: "1", HALO_HOME: "weur" };
    expect(missingParts(config, { environment: undefined, variables })).toEqual([]);
    expect(problemsOf(config, undefined)).toEqual([]);
    expect(found && (await readEntry(found, CLASSES))).toMatchObject({ isHalo: true, obstacle: undefined });
  });

  test("explains every variable and secret that a user is asked for, and ships no secret", () => {
    const secrets = parseEnv(read(".dev.vars.example"));
    const asked = [...Object.keys(secrets), ...Object.keys(variablesOf(config, undefined))];
    expect(Object.keys(manifest.cloudflare.bindings)).toEqual(asked);
    expect(secrets).toEqual({ HALO_TOKEN: "" });
    expect(readSettings({ ...variablesOf(config, undefined), ...secrets }).ok).toBe(true);
  });

  test("takes this version of the package, and deploys with the tested date", () => {
    const { version } = JSON.parse(readFileSync(path.join(projectRoot, "package.json"), "utf8"));
    expect(manifest.dependencies).toEqual({ "halo-cache": `^${version}` });
    expect([config.compatibility_date, readWorkerConfig().compatibilityDate]).toEqual([DATE_TESTED, DATE_TESTED]);
    expect(manifest.scripts.deploy).toBe("wrangler deploy");
    expect(existsSync(path.join(template, ".dev.vars"))).toBe(false);
  });
});
