// The encoding of an entry in the data centre's cache. Everything is in the body, because the cache would act on
// headers.
//
//   | 4 bytes: length of the text | the entry as JSON | its value |

import { pack, unpack } from "../../durable/wire/codec.ts";
import type { NearCacheEntry } from "./near-client.ts";

const LENGTH_BYTES = 4;
const NOTHING = new Uint8Array(0);

/** An entry as the cache stores it. JSON has no infinity, so infinite times are left out. */
type SharedEntry = Omit<NearCacheEntry, "asOfMs" | "changesAtMs"> &
  Partial<Pick<NearCacheEntry, "asOfMs" | "changesAtMs">>;

export function encodeSharedEntry({ asOfMs, changesAtMs, ...entry }: NearCacheEntry): Uint8Array {
  const finite = (ms: number) => (Number.isFinite(ms) ? ms : undefined);
  const { text: json, bytes: value } = pack({ ...entry, asOfMs: finite(asOfMs), changesAtMs: finite(changesAtMs) });
  const text = new TextEncoder().encode(json);
  const bytes = new Uint8Array(LENGTH_BYTES + text.byteLength + (value?.byteLength ?? 0));
  new DataView(bytes.buffer).setUint32(0, text.byteLength);
  bytes.set(text, LENGTH_BYTES);
  bytes.set(value ?? NOTHING, LENGTH_BYTES + text.byteLength);
  return bytes;
}

export function decodeSharedEntry(bytes: Uint8Array): NearCacheEntry {
  const valueAt = LENGTH_BYTES + new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  const text = new TextDecoder().decode(bytes.subarray(LENGTH_BYTES, valueAt));
  const entry = unpack<SharedEntry>({ text, bytes: bytes.subarray(valueAt) });
  return { asOfMs: Number.NEGATIVE_INFINITY, changesAtMs: Number.POSITIVE_INFINITY, ...entry, isShared: true };
}
