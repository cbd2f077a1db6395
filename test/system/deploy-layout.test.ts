// What the button "Deploy to Cloudflare" takes from a repository (https://developers.cloudflare.com/workers/platform/deploy-buttons/):
// the configuration, the secrets to ask for, and a line for whoever is asked. Nobody has pressed it here; that all is there can be told.

import { readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { unstable_readConfig } from "wrangler";
import { readSettings } from "../../settings/read.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { CONFIG_FILE, readWorkerConfig } from "../../tools/local/worker-config.ts";

const read = (file: string) => readFileSync(path.join(projectRoot, file), "utf8");
const manifest = JSON.parse(read("package.json")) as {
  scripts: Record<string, string>;
  cloudflare: { bindings: Record<string, { description: string }> };
};
/** Uncommented entries are asked for as secrets, with what stands behind them filled in. */
const secrets = read(".dev.vars.example")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((line) => line.split("="));
const { vars } = readWorkerConfig({});

test("local clusters read the same configuration as Wrangler", () => {
  const { name, vars, compatibility_date, triggers } = unstable_readConfig({ config: CONFIG_FILE });
  expect(readWorkerConfig()).toMatchObject({
    name,
    vars,
    compatibilityDate: compatibility_date,
    crons: triggers.crons,
  });
});

describe("the layout for Deploy to Cloudflare", () => {
  test("has a script that deploys, and none that would be taken for the build before it", () => {
    expect(manifest.scripts.deploy).toBe("wrangler deploy");
    expect(manifest.scripts.build).toBeUndefined();
  });

  test("explains every variable and secret that a user is asked for, and nothing that is not there", () => {
    const asked = [...Object.keys(vars), ...secrets.map(([name]) => name)];
    const explained = Object.entries(manifest.cloudflare.bindings);
    expect(explained.map(([name]) => name).sort()).toEqual(asked.sort());
    expect(explained.filter(([, { description }]) => description.length < 20)).toEqual([]);
  });

  test("ships no secret: accepting the defaults gives a deployment that is closed, not one that is open", () => {
    expect(secrets).toEqual([["HALO_TOKEN", ""]]);
    const read = readSettings({ ...vars, ...Object.fromEntries(secrets) });
    expect(read).toMatchObject({ ok: true, settings: { HALO_TOKEN: "", HALO_TOKENS: undefined } });
  });

  test("names no account, no address and no resource that only its author has", () => {
    const text = read("wrangler.toml");
    expect(text).not.toMatch(/^\s*(?:account_id|zone_id|routes?|id|database_id|store_id)\s*=/m);
    expect(text).toContain('new_sqlite_classes = ["HaloReplica", "HaloDirectory"]');
  });

  test("has a lock file that `npx node tools/scripts/complete-lock.ts` has written: no address of a registry, no warning of the user's Node", () => {
    const { packages } = JSON.parse(read("package-lock.json")) as { packages: Record<string, object> };
    const { "": _, ...dependencies } = packages;
    expect(Object.keys(dependencies).length).toBeGreaterThan(100);
    for (const [name, entry] of Object.entries(dependencies)) {
      expect([name, "resolved" in entry, "engines" in entry]).toEqual([name, false, false]);
    }
  });
});
