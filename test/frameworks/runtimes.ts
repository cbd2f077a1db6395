// Runs the packed client in Deno and Bun, from their makers' npm packages, against a local cluster and an origin.
// runtime-checks.ts has the program that they run.

import { strict as assert } from "node:assert";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib";
import { startCluster } from "../cluster/support/cluster.ts";
import { NEW_PACKAGE } from "./guides.ts";
import type { Reader } from "./reader.ts";

/** The command that runs a file, by the name of the runtime's package. */
export const RUNTIMES: Readonly<Record<string, string>> = {
  deno: "DENO_NO_UPDATE_CHECK=1 npx deno run --allow-net=127.0.0.1 --allow-env",
  bun: "npx bun run",
};

/** A process that ends later has waited for a signal of the checks, which times out after a minute. */
const EXIT_MS_MAX = 20_000;
const ENCODERS: Readonly<Record<string, (text: string) => Buffer>> = {
  gzip: gzipSync,
  br: brotliCompressSync,
  deflate: deflateSync,
};

export async function tryRuntime(reader: Reader, name: string): Promise<void> {
  await reader.run(`${NEW_PACKAGE} && npm install --save-dev ${name}`);
  await reader.run("npm install halo-cache");
  const checks = readFileSync(new URL("runtime-checks.ts", import.meta.url), "utf8");
  // The checks import the sources, so that they are compiled with them.
  const packed = checks.replace("../../client/index.ts", "halo-cache");
  reader.write("checks.ts", packed.replace("../../client/adapters/http.ts", "halo-cache/http"));
  const cluster = await startCluster();
  const origin = createServer(answer);
  try {
    await once(origin.listen(0, "127.0.0.1"), "listening");
    const { port } = origin.address() as AddressInfo;
    reader.write(".env", `HALO_URL=${cluster.url}\nHALO_TOKEN=${cluster.token}\nORIGIN=http://127.0.0.1:${port}`);
    const output = await reader.run(`${RUNTIMES[name]} --env-file=.env checks.ts`);
    const lateMs = Date.now() - Number(/^ended at (\d+)$/m.exec(output)?.[1]);
    assert.ok(lateMs < EXIT_MS_MAX, `the process ended ${lateMs} ms after its last line:\n${output}`);
  } finally {
    origin.close().closeAllConnections();
    await cluster.stop();
  }
}

/**
 * Answers with `text`, repeated `times` times. Like a bucket, it uses the stored `coding` whatever the request accepts.
 * With `ranges`, it serves a range of the encoded bytes. Below `/endless/`, it acts as a Halo whose values never end.
 */
function answer({ url = "", headers }: IncomingMessage, reply: ServerResponse): void {
  const { pathname, searchParams: query } = new URL(url, "http://origin.test");
  if (pathname.startsWith("/endless/")) return void reply.writeHead(200, { "Halo-Consistency": "strong" }).write("tea");
  const [coding, text] = [query.get("coding") ?? "", (query.get("text") ?? "").repeat(Number(query.get("times") ?? 1))];
  const encoded = ENCODERS[coding]?.(text);
  const body = encoded ?? Buffer.from(text);
  const fields = { "Cache-Control": "max-age=600", ETag: '"1"', ...(encoded && { "Content-Encoding": coding }) };
  const [, first, last] = (query.has("ranges") && /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? "")) || [];
  if (headers["if-none-match"]?.endsWith('"1"')) reply.writeHead(304, fields).end();
  else if (first === undefined) reply.writeHead(200, fields).end(body);
  else {
    reply.writeHead(206, { ...fields, "Content-Range": `bytes ${first}-${last}/${body.length}` });
    reply.end(body.subarray(Number(first), Number(last) + 1));
  }
}
