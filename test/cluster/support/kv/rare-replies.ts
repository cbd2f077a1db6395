// A binding to Halo whose replies are legal, but of the kinds that a small and healthy cluster hardly ever sends.

import { type HaloBinding, type HaloResponse, readBytes } from "../../../../client/wire/transport.ts";
import type { SeededRandom } from "../../../../tools/load/seeded-random.ts";

/** The start of the cursor of an empty page. The cursor of the page before it follows. */
const EMPTY = "empty.";

const jsonReply = (status: number, body: object, type = "application/json"): HaloResponse => ({
  status,
  headers: { "content-type": type },
  body: new TextEncoder().encode(JSON.stringify(body)) as Uint8Array<ArrayBuffer>,
});

export function withRareReplies(binding: HaloBinding, random: SeededRandom): HaloBinding {
  return {
    async request(request) {
      const url = new URL(request.path, "https://halo.internal");
      const isScan = url.pathname === "/v1/scan";
      const cursor = url.searchParams.get("cursor")?.replace(EMPTY, "") ?? "";
      // A page is empty if the scan has met only expired keys. The last page may be empty too.
      if (isScan && random.below(3) === 0) return jsonReply(200, { items: [], cursor: EMPTY + cursor });
      if (isScan && random.below(2) === 0)
        url.searchParams.set("limit", `${1 + random.below(Math.min(8, Number(url.searchParams.get("limit"))))}`);
      if (cursor === "") url.searchParams.delete("cursor");
      else url.searchParams.set("cursor", cursor);
      const reply = await binding.request(isScan ? { ...request, path: url.pathname + url.search } : request);
      // The reply is lost after the call has had its effect.
      if (random.below(100) === 0) throw Object.assign(new Error("Network connection lost."), { retryable: true });
      return reply.body === null || random.below(4) > 0 ? reply : await inChunks(reply);
    },
  };
}

/** Streams the body in two chunks, without a length. */
async function inChunks({ status, headers, body }: HaloResponse): Promise<HaloResponse> {
  const { "content-length": _, ...others } = headers;
  const bytes = await readBytes(body);
  const chunks = new ReadableStream({
    start(controller) {
      for (const chunk of [bytes.slice(0, 1), bytes.slice(1)]) controller.enqueue(chunk);
      controller.close();
    },
  });
  return { status, headers: others, body: chunks };
}
