// docs/reference/error-codes.md explains each slug that the client raises, with the right class, and no slug that does
// not occur.
// docs/operate/troubleshooting.md names a runbook for each check of `doctor`.

import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { PROBLEMS } from "../../../common/http/problem.ts";
import { CLIENT_EXPLANATIONS } from "../../../tools/scripts/client-error-guide.ts";

const code = globSync("client/**/*.ts")
  .map((file) => readFileSync(file, "utf8").replaceAll(/^\s*(?:\/\/|\/?\*).*$/gm, ""))
  .join("\n");

/** The slugs that the code computes, each with the text that does it. */
const COMPUTED = [
  ["unreachable", "HaloNetworkError", '? "unreachable" : "network"'],
  ["network", "HaloNetworkError", '? "unreachable" : "network"'],
  ["circuit-open", "HaloUnavailableError", 'CIRCUIT_OPEN = "circuit-open"'],
] as const;

test("the page has the client's own slugs, with their classes", () => {
  const raised = [
    ...Array.from(code.matchAll(/\binvalid\(\s*"([\w-]+)"/g), ([, slug]) => `${slug} HaloInvalidRequestError`),
    ...Array.from(code.matchAll(/new (Halo\w+)\(\{\s*slug: "([\w-]+)"/g), ([, name, slug]) => `${slug} ${name}`),
    ...COMPUTED.filter(([, , text]) => code.includes(text)).map(([slug, name]) => `${slug} ${name}`),
  ].filter((found) => !Object.hasOwn(PROBLEMS, found.split(" ")[0] ?? ""));
  const explained = Object.entries(CLIENT_EXPLANATIONS).map(([slug, { errorClass }]) => `${slug} ${errorClass}`);
  expect(new Set(explained)).toEqual(new Set(raised));
});

test("the page has every slug that the CLI raises itself", () => {
  const cli = globSync("cli/**/*.ts").map((file) => readFileSync(file, "utf8"));
  const slugs = Array.from(
    cli.join().matchAll(/(?<=["`])(?!halo-cache: )[a-z]+(?:-[a-z]+)+(?=: )|(?<=slug: ")[\w-]+/g),
    ([slug]) => slug,
  );
  const page = readFileSync("docs/reference/error-codes.md", "utf8");
  expect(slugs).toEqual(expect.arrayContaining(["not-reachable", "silent-stream"]));
  expect(slugs.filter((slug) => !page.includes(`### \`${slug}\``))).toEqual([]);
});

test("the runbooks name every check of `doctor` that can warn or fail", () => {
  const checks = globSync("cli/doctor/*.ts")
    .map((file) => readFileSync(file, "utf8"))
    .filter((text) => /\b(?:fail|warn)\(/.test(text));
  const names = checks.join().matchAll(/(?:\b(?:fail|warn|verdict)\(\s*|const name = )"([^"]+)"/g);
  const page = readFileSync("docs/operate/troubleshooting.md", "utf8");
  const index = page.slice(page.indexOf("|Check of `doctor`|"));
  const missing = Array.from(names, ([, name]) => `\`${name}\``).filter((name) => !index.includes(name));
  expect(missing).toEqual([]);
});
