// The code of the client's guides and docstrings runs, each block on an empty test Halo, and prints what they say: the
// `text` block after it, and the comment behind each `console.log`.

import { format } from "node:util";
import * as honoCrypto from "hono/utils/crypto";
import { expect, onTestFinished, test, vi } from "vitest";
import * as zod from "zod";
import * as http from "../../../client/adapters/http.ts";
import * as client from "../../../client/index.ts";
import * as kv from "../../../client/kv/index.ts";
import * as signing from "../../../client/signing.ts";
import * as testing from "../../../testing/index.ts";
import { connect, URL_OF_TESTS } from "../../unit/client/connect.ts";
import { blocksOfDocstrings, blocksOfPage, find, read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

const GUIDES = [
  "client",
  "values",
  "caching",
  "purge",
  "atomic-updates",
  "transactions",
  "many-keys",
  "namespaces",
  "consistency",
  "errors",
  "outages",
];
const PAGES = ["README.md", "docs/glossary.md", ...GUIDES.map((name) => `docs/use/${name}.md`)];
const SOURCES = find(
  "{client/*.ts,client/{wire,options,requests,fills,methods,kv}/*.ts,client/adapters/http.ts,testing/*.ts}",
);

const examples = [
  ...PAGES.map((page) => blocksOfPage(page, read(page))),
  ...SOURCES.map((file) => blocksOfDocstrings(file, read(file))),
].flatMap((blocks) =>
  blocks.flatMap((block, at) => {
    const next = blocks[at + 1];
    // Only the closing fence and an empty line may be between the code and its output.
    const isOutput = next?.language === "text" && next.line === block.line + block.code.split("\n").length + 2;
    return block.language === "ts" ? [{ ...block, output: isOutput ? next.code : undefined }] : [];
  }),
);

/** Returns the lines that the code prints. A Worker that it exports gets one request. */
async function linesOf(code: string): Promise<readonly string[]> {
  const { halo, edge } = connect();
  const { binding } = edge.direct;
  // Every other address is an API of the reader's.
  vi.stubGlobal("fetch", (input: string | Request, init: RequestInit) =>
    `${input}`.startsWith(URL_OF_TESTS) ? edge.fetch(`${input}`, init) : Promise.resolve(Response.json({ EUR: 0.92 })),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  const printed: string[] = [];
  const background: Promise<unknown>[] = [];
  const waitUntil = (work: Promise<unknown>) => void background.push(work);
  const modules = {
    "cloudflare:workers": { waitUntil },
    "halo-cache": client,
    "halo-cache/http": http,
    "halo-cache/kv": kv,
    "halo-cache/signing": signing,
    "halo-cache/testing": testing,
    "halo-cache/worker": { embedded: binding },
    "hono/utils/crypto": honoCrypto,
    zod,
  };
  const env = { HALO: binding, CF_VERSION_METADATA: { id: "1" } };
  const [request, ctx] = [new Request("https://example.com/"), { waitUntil }];
  const worker = await runBlock(code, modules, {
    ...client,
    ...{ halo, haloKV: kv.haloKV, embedded: binding, url: URL_OF_TESTS, token: edge.token, request, env, ctx },
    render: async (name: string) => `<h1>${name}</h1>`,
    console: { log: (...parts: unknown[]) => printed.push(format(...parts)) },
  });
  const { fetch } = (worker ?? {}) as { fetch?(...given: unknown[]): Promise<Response> };
  if (fetch !== undefined) expect((await fetch(request, env, ctx)).status).toBe(200);
  await Promise.all(background);
  return printed;
}

test.each(examples)("$file:$line", async ({ code, output }) => {
  const printed = await linesOf(code);
  if (output !== undefined) expect(`${printed.join("\n")}\n`).toBe(output);
  const promised = Array.from(code.matchAll(/console\.log\(.*\); \/\/ (.*)/g), ([, line]) => line);
  expect(printed.filter((line) => promised.includes(line))).toEqual(promised);
});

test("every page has code, and outputs are found", () => {
  expect(examples.map(({ file }) => file)).toEqual(expect.arrayContaining([...PAGES, "client/halo.ts"]));
  expect(examples.some(({ output }) => output !== undefined)).toBe(true);
});
