// Advice names commands that work with the user's package manager and Node.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withPackageManager } from "../../../cli/project/package-manager.ts";
import { afterNodeUpdate } from "../../../cli/project/wrangler.ts";

test.each([
  ["package-lock.json", "npx", "npx"],
  ["pnpm-lock.yaml", "pnpm exec", "pnpm dlx"],
  ["yarn.lock", "yarn", "npx"],
  ["bun.lock", "bunx", "bunx"],
])("in a workspace with %s, installed programs run with %s, and others with %s", (lock, exec, download) => {
  const root = mkdtempSync(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(path.join(root, "app"));
  writeFileSync(path.join(root, lock), "");
  const text = (installed: string, other: string) =>
    `\`${other} cf init\`, \`${installed} cf dev\`, A=b ${installed} vite build, and the key "npx tea"`;
  expect(withPackageManager(text("npx", "npx"), path.join(root, "app/wrangler.json"))).toBe(text(exec, download));
});

test("advice to update Wrangler begins with Node, if that is too old for the current Wrangler", () => {
  for (const version of ["20.20.2", "22.13.0"])
    expect(afterNodeUpdate("update it", version)).toMatch(/^update Node\.js to 22\.19 or later.*; then update it$/);
  for (const version of ["22.19.0", "24.0.0"]) expect(afterNodeUpdate("update it", version)).toBe("update it");
});
