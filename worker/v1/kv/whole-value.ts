// The reply to an ordinary read: a whole value without extras, conditions or a range.

import { LRUCache } from "lru-cache";
import type { ReadEntry } from "../../../durable/wire/protocol.ts";
import { replyCacheControl } from "../../http/age.ts";
import { commonHeaders, type FoundAnswer, ownHeaders } from "../../http/entry-headers.ts";
import { CHUNK_BYTES } from "../../memory/request-memory.ts";
import { plainReply } from "../../router/plain-request.ts";

/** The most templates. There is one for each combination of level, content type and lifetime. */
const TEMPLATES_MAX = 256;
/** Replies without bodies, by the headers that many replies share. */
const templates = new LRUCache<string, Response>({ max: TEMPLATES_MAX });

/**
 * Builds the reply. It copies the shared headers from a template, which takes half the time of building them.
 * `isPlain`: the request is a plain object, so the reply is one too.
 */
export function wholeValueReply(answer: FoundAnswer, entry: ReadEntry, isPlain: boolean): Response {
  const { level } = answer;
  const own = ownHeaders(answer);
  // A large reply is sent as a stream, whose length the runtime does not know.
  if (entry.size > CHUNK_BYTES) own["Content-Length"] = String(entry.size);
  if (isPlain) return plainReply(entry.value, { ...commonHeaders(level, entry), ...own });
  const name = `${level} ${replyCacheControl(entry)}\n${entry.contentType}`;
  let template = templates.get(name);
  if (template === undefined) {
    template = new Response(null, { headers: commonHeaders(level, entry) });
    templates.set(name, template);
  }
  const reply = new Response(entry.value ?? null, template);
  for (const header in own) reply.headers.set(header, own[header] ?? "");
  return reply;
}
