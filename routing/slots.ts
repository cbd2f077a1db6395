// Pure. The slot of a key. A key always stays in its slot, and slots move between shards. If a key has a hash tag, as
// in `{user:42}name` or `user:{42}:name`, only the tag determines the slot, so that related keys share one.

import { nameOf } from "../common/keys/keyspace.ts";
import { hash32 } from "./hash.ts";

/**
 * The number of slots. It must never change, because nearly every key would then belong to another slot. With 1,024
 * slots, the topology document has a few KiB, and 256 shards, the maximum, get four slots on average.
 */
export const SLOT_COUNT = 1024;

/**
 * Matches a name with a hash tag: one word in braces, at the start or after words that end with a colon, and no further
 * `{`. Redis Cluster takes the first braces anywhere, which puts all keys made of similar JSON, GraphQL or URL
 * templates into one slot. This pattern is strict, because a missed tag only makes a transaction span a second shard,
 * whereas a false tag overloads a shard.
 *
 * Every character outside ASCII counts as a letter. Unicode's own set of letters grows with each version, so with that
 * set, an update of the runtime would move stored keys to other slots.
 */
const TAGGED = /^(?:[\w.:-]*:)?\{([\w\P{ASCII}][\w\P{ASCII}.:@/+-]*)\}[^{]*$/u;

/** Returns the slot of any stored key. */
export function slotOf(key: string): number {
  const tag = key.includes("{") ? TAGGED.exec(nameOf(key))?.[1] : undefined;
  return hash32(tag ?? key) % SLOT_COUNT;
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

/** Formats ascending slot numbers as the command line accepts them: `3,7-9`. */
export function formatSlots(slots: readonly number[]): string {
  return slots
    .map((slot, at) => {
      if (slots[at - 1] !== slot - 1) return `${at === 0 ? "" : ","}${slot}`;
      return slots[at + 1] === slot + 1 ? "" : `-${slot}`;
    })
    .join("");
}
