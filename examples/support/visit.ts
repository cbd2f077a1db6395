// Requests a page, and says whether the cache or the origin has answered. Unlike `fetch`, it can send a Host header.

import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";

export async function visit(url: string, headers: Record<string, string> = {}): Promise<string> {
  const [response] = await once(get(url, { headers }), "response");
  const source = response.headers["cache-status"]?.includes("; hit") ? "cache" : "origin";
  return `${response.statusCode} from the ${source}: ${await text(response)}`;
}
