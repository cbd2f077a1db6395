import { expect, test } from "vitest";
import { lockProblems } from "../../tools/scripts/check-locks.ts";

test("each downloaded package needs a strong hash, and must not have an address", () => {
  const packages = {
    "": {},
    workspace: {},
    "node_modules/workspace": { link: true, resolved: "workspace" },
    "node_modules/a": { integrity: "sha512-a" },
    "workspace/node_modules/b": {},
    "node_modules/c": { integrity: "sha1-c", resolved: "https://registry.test/c.tgz" },
  };
  expect(lockProblems(packages)).toEqual([
    "workspace/node_modules/b has no SHA-512 integrity hash.",
    "node_modules/c has no SHA-512 integrity hash.",
    "node_modules/c has a download address.",
  ]);
});
