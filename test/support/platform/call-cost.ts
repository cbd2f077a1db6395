// Pure. What a call of an edge or a relay costs its object, in calls with one key. bench/README.md has the method.

import { type Packed, unpack } from "../../../durable/wire/codec.ts";
import type { ReadRequest } from "../../../durable/wire/protocol.ts";
import type { QueuedCall } from "./object-host.ts";

/** What each key after the first adds to a call. */
export const KEY_COST = 0.04;
/** Each further request in a call costs a relay as much as this many keys. */
const KEYS_PER_REQUEST = 2;

/** The fields by which a message names its keys and its lane. */
export interface Message extends Partial<Pick<ReadRequest, "to" | "level" | "key" | "boundMs">> {
  readonly operations?: readonly unknown[];
  readonly keys?: readonly unknown[];
  readonly read?: Message;
  readonly requests?: readonly Message[];
  readonly width?: number;
}

/** Returns the messages of a call. A call without a packed argument counts as one request for one key. */
export function messagesOf(call: QueuedCall | undefined): readonly Message[] {
  const packed = call?.args.find((arg): arg is Packed => typeof Object(arg).text === "string");
  return packed === undefined ? [{}] : [unpack<Message | Message[]>(packed)].flat();
}

export function keysOf(messages: readonly Message[]): number {
  const count = ({ operations, keys, read }: Message): number =>
    read === undefined ? ((operations ?? keys)?.length ?? 1) : count(read);
  return messages.reduce((sum, message) => sum + count(message), 0);
}

/** The cost of one call of an edge, to a relay or to a replica. */
export function costOf(messages: readonly Message[]): number {
  const requests = messages[0]?.requests;
  const keys = requests === undefined ? keysOf(messages) : keysOf(requests) + KEYS_PER_REQUEST * (requests.length - 1);
  return 1 + KEY_COST * (keys - 1);
}
