// Pure. Collects what the next ready() hands to the driver, in the order in which it was added.

import { type AppendMessage, MESSAGE_VERSION, type Message } from "./message.ts";
import type { ReadState, Ready } from "./ready.ts";

/** A message without the fields that the outbox fills in. */
export type Outgoing<M extends Message = Message> = M extends Message ? Omit<M, "v" | "from"> : never;

function empty() {
  return {
    requests: [] as AppendMessage[],
    messages: [] as Message[],
    readStates: [] as ReadState[],
    snapshotsNeeded: [] as string[],
    mustCheckFence: false,
  };
}

export class Outbox {
  readonly #from: string;
  /** What was added since the last `take`. Undefined if nothing was. */
  #pending: ReturnType<typeof empty> | undefined;

  constructor(from: string) {
    this.#from = from;
  }

  get isEmpty(): boolean {
    return this.#pending === undefined;
  }

  get #open(): ReturnType<typeof empty> {
    this.#pending ??= empty();
    return this.#pending;
  }

  send(message: Outgoing): void {
    const full = { ...message, v: MESSAGE_VERSION, from: this.#from } as Message;
    if (full.kind === "append") this.#open.requests.push(full);
    else this.#open.messages.push(full);
  }

  answerRead(state: ReadState): void {
    this.#open.readStates.push(state);
  }

  needSnapshot(id: string): void {
    this.#open.snapshotsNeeded.push(id);
  }

  /** Makes the next ready() prove that this is the live instance (see Ready.mustCheckFence). */
  requireFenceCheck(): void {
    this.#open.mustCheckFence = true;
  }

  take(): Omit<Ready, "hardState" | "entries" | "committed"> {
    const taken = this.#open;
    this.#pending = undefined;
    return taken;
  }
}
