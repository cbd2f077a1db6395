// Pure. The slot of a key. A key always stays in its slot, and slots move between shards. If a key has a hash tag, as
// in `user:{42}:name`, only the part in braces determines the slot, so that related keys share one.

import { hash32 } from "./hash.ts";

/**
 * The number of slots. It must never change, because nearly every key would then belong to another slot. With 1,024
 * slots, the topology document has a few KiB, and each of 256 shards, the maximum, gets four slots.
 */
export const SLOT_COUNT = 1024;

/** Returns the slot of any key. */
export function slotOf(key: string): number {
  return hash32(hashedPart(key)) % SLOT_COUNT;
}

/** The text between the first `{` and the next `}`. The whole key if there is no such text, as in Redis Cluster. */
function hashedPart(key: string): string {
  const open = key.indexOf("{");
  if (open === -1) return key;
  const close = key.indexOf("}", open + 1);
  return close > open + 1 ? key.slice(open + 1, close) : key;
}

/** Writes a set of slots as a bitmap in hexadecimal: digit n has slots 4n to 4n + 3, the lowest bit first. */
export function slotsToHex(has: (slot: number) => boolean): string {
  const digitAt = (first: number) => [0, 1, 2, 3].reduce((sum, bit) => sum + (has(first + bit) ? 1 << bit : 0), 0);
  return Array.from({ length: SLOT_COUNT / 4 }, (_, at) => digitAt(4 * at).toString(16)).join("");
}

/** Whether the set that `slotsToHex` has written contains the slot. */
export function hexHasSlot(hex: string, slot: number): boolean {
  return (Number.parseInt(hex.charAt(slot >> 2), 16) & (1 << (slot & 3))) !== 0;
}
