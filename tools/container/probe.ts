// Asks the container's own /readyz. It uses node:http, which loads faster than `fetch`.

import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { LOOPBACK } from "../local/ports.ts";

export const PORT_DEFAULT = "8787";
/** Longer than Halo's own default deadline, so that the reply can say what is wrong. */
const TIMEOUT_MS = 7_000;

/** Throws with the reason unless the cluster answers reads and writes. */
export async function probe(port: number | string): Promise<true> {
  const request = get(`http://${LOOPBACK}:${port}/readyz`, { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const [response] = await once(request, "response");
  const reply = await text(response);
  if (response.statusCode === 200) return true;
  throw new Error(reply.trim());
}
