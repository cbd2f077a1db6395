// Pure. Collects what the next ready() hands to the driver, in the order in which it was added.

import { type AppendMessage, MESSAGE_VERSION, type Message } from "./message.ts";
import type { ReadState, Ready } from "./ready.ts";

/** A message without the fields that the outbox fills in. */
export type Outgoing<M extends Message = Message> = M extends Message ? Omit<M, "v" | "from"> : never;

export type Outgoings = Pick<Ready, "appends" | "messages" | "readStates" | "snapshotsNeeded" | "mustCheckFence">;

export class Outbox {
  readonly #from: string;
  #appends: AppendMessage[] = [];
  #messages: Message[] = [];
  #readStates: ReadState[] = [];
  #snapshotsNeeded: string[] = [];
  #mustCheckFence = false;

  constructor(from: string) {
    this.#from = from;
  }

  get isEmpty(): boolean {
    return (
      !this.#mustCheckFence &&
      this.#appends.length === 0 &&
      this.#messages.length === 0 &&
      this.#readStates.length === 0 &&
      this.#snapshotsNeeded.length === 0
    );
  }

  send(message: Outgoing): void {
    const full = { ...message, v: MESSAGE_VERSION, from: this.#from } as Message;
    if (full.kind === "append") this.#appends.push(full);
    else this.#messages.push(full);
  }

  answerRead(state: ReadState): void {
    this.#readStates.push(state);
  }

  needSnapshot(id: string): void {
    this.#snapshotsNeeded.push(id);
  }

  /**
   * Makes the next ready() prove that this is the live instance, because something in it relies on that (see
   * Ready.mustCheckFence).
   */
  requireFenceCheck(): void {
    this.#mustCheckFence = true;
  }

  take(): Outgoings {
    const taken = {
      appends: this.#appends,
      messages: this.#messages,
      readStates: this.#readStates,
      snapshotsNeeded: this.#snapshotsNeeded,
      mustCheckFence: this.#mustCheckFence,
    };
    this.#appends = [];
    this.#messages = [];
    this.#readStates = [];
    this.#snapshotsNeeded = [];
    this.#mustCheckFence = false;
    return taken;
  }
}
