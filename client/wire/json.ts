// Writes and reads JSON bodies.

import { fromUtf8, utf8 } from "./codec.ts";
import { notHalo } from "./errors.ts";
import type { Bytes } from "./transport.ts";

export function jsonBody(body: unknown): { headers: { "Content-Type": string }; body: Bytes } {
  return { headers: { "Content-Type": "application/json" }, body: utf8(JSON.stringify(body)) };
}

export function parseBody<T>(body: Uint8Array): T {
  try {
    return JSON.parse(fromUtf8(body)) as T;
  } catch (cause) {
    throw notHalo(cause);
  }
}
