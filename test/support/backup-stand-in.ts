// Stands in for a cluster of any size. It generates the segments of an export, and keeps only a checksum of an import.

import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { crc32 } from "node:zlib";
import { sealedSegment } from "../../worker/admin/backup/segment-lines.ts";

/**
 * Starts the stand-in server. Each segment has one value of `valueBytes`. CLI commands must name a home, because the
 * server does not list any.
 */
export async function startStandIn({ segments, valueBytes }: { segments: number; valueBytes: number }) {
  const value = Buffer.alloc(valueBytes, "value").toString("base64");
  const [sent, received] = [
    { bytes: 0, crc: 0 },
    { bytes: 0, crc: 0 },
  ];
  const count = (sum: typeof sent, bytes: Uint8Array) => {
    sum.bytes += bytes.length;
    sum.crc = crc32(bytes, sum.crc);
    return bytes;
  };
  const answer = async (request: IncomingMessage) => {
    if (request.method !== "GET") {
      count(received, await buffer(request));
      return JSON.stringify({
        complete: false,
        start: null,
        entries: 1,
        stored: 1,
        skipped: 0,
        expired: 0,
        evictable: 0,
        resumed: 0,
      });
    }
    if (request.url?.startsWith("/admin/v1/namespaces")) {
      const namespaces = [{ namespace: "", keys: segments, bytes: received.bytes }];
      return JSON.stringify({ namespaces, shards: [], unanswered: [] });
    }
    const cursor = new URL(request.url ?? "", "http://localhost").searchParams.get("cursor");
    const next = Number(cursor) + 1;
    const home = request.headers["halo-home"];
    const header = { halo: "export", version: 1, cluster: "halo", home, namespace: null, startedMs: 0, cursor };
    const entry = `{"type":"entry","namespace":"","key":"${next}","size":${valueBytes},"value":"${value}"}`;
    const end = { type: "end", entries: 1, complete: next === segments, cursor: next === segments ? null : `${next}` };
    return count(sent, await sealedSegment([JSON.stringify(header), entry], end));
  };
  const server = createServer(async (request, response) => response.end(await answer(request)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const environment = { HALO_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, HALO_TOKEN: "unused" };
  return { environment, sent, received, stop: () => server.close().closeAllConnections() };
}
