// The page on Cache-Status names exactly the parameters and values that the code sends.

import { expect, test } from "vitest";
import { find, read } from "./code-blocks.ts";

const PAGE = read("docs/use/responses/cache-status.md");
const SOURCES = find("{client/responses,worker/proxy}/**/*.ts");

/** The files that choose a reason, which reaches `detail` through a variable. */
const WITH_REASONS = /\b(?:controls|engine|entry|exchange|inputs|load|record|recording|forwarding|storing|proxy)\.ts$/;
/** Each other word in quotes in those files counts as a reason, so a new word must go here or on the page. */
const OTHER_WORDS = [
  ...[
    "aborted",
    "age",
    "answer",
    "bypass",
    "cache-control",
    "cf",
    "change",
    "content-length",
    "date",
    "eventual",
    "expect",
    "expires",
    "fields",
  ],
  ...["fetch", "gone", "host", "last-modified", "method", "policy", "proxy", "read", "refresh", "stale-if-error"],
  ...["stale-while-revalidate", "unavailable", "unknown-path", "unreachable", "unstored", "websocket"],
];
const COMMENTS = /\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/.*/gm;
const LOOKUPS = /(?:\.(?:get|has|set|append|delete|includes|startsWith)\(|[!=]== )"[^"]*"|"[^"\n]*":/g;
const LISTS = /(?<!BODY_FAILURES = |INPUT_VETOES = |UNFORESEEN.* = )\[\s*"[^\]]*\]/g;
/** A word in quotes, a prefix before a placeholder, or a reason before the parameter `differs`. */
const WORDS = /["`]([a-z][a-z0-9-]*)(?:"|(?<=-)\$\{|\$\{differsParameter)/g;

const matches = (text: string, pattern: RegExp) => Array.from(text.matchAll(pattern), ([, first = ""]) => first);
const sorted = (words: readonly string[]) => [...new Set(words)].sort();
const codeOf = (files: readonly string[]) => files.map((file) => read(file).replaceAll(COMMENTS, "")).join("\n");
/** A value that ends in a hyphen is a prefix, such as `halo-`. */
const valuesOf = (name: string, text: string) => matches(text, new RegExp(`\\b${name}=([a-z][a-z0-9-]*)`, "g"));

/** The first cells of the page's tables. */
const NAMED = matches(PAGE, /^\|([^|]*`[^|]*)\|/gm).join("\n");

test("the page has a row for each value of fwd", () => {
  expect(sorted(valuesOf("fwd", NAMED))).toEqual(sorted(valuesOf("fwd", codeOf(SOURCES))));
});

test("the page has a row for each value of detail", () => {
  const code = codeOf(SOURCES.filter((file) => WITH_REASONS.test(file)));
  const words = matches(code.replaceAll(LOOKUPS, "").replaceAll(LISTS, ""), WORDS);
  // The log names a failed refresh by `origin-` and the status.
  const reasons = words.filter((word) => !OTHER_WORDS.includes(word) && word !== "origin-");
  expect(sorted(valuesOf("detail", NAMED))).toEqual(sorted([...reasons, ...valuesOf("detail", codeOf(SOURCES))]));
});

test("the page has a row for each parameter, and for each tier", () => {
  // These two files write Forwarded and Set-Cookie, whose parameters have the same syntax.
  const code = codeOf(SOURCES.filter((file) => !/\b(?:forwarded|rewrite)\.ts$/.test(file)));
  const parameters = matches(code, /(?:["`]|\S; )([a-z][a-z-]*)(?==[\w$"]|(?<=; [a-z-]+)["`]|; [a-z-]+=)/g);
  // These two belong to Range and Cache-Control.
  expect(sorted(parameters.filter((name) => name !== "bytes" && name !== "max-age"))).toEqual(
    sorted(matches(NAMED, /(?:`|; )([a-z][a-z-]*)(?=[=;`])/g)),
  );
  const tiers = matches(
    /type NearCacheTier = .*/.exec(read("common/keys/consistency-level.ts"))?.[0] ?? "",
    /"(.*?)"/g,
  );
  expect(sorted(valuesOf("tier", NAMED))).toEqual(sorted(tiers));
});
