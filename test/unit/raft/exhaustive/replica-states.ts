// Immutable states of one replica. The core's state is private, so it can be neither copied nor hashed. But the core is
// deterministic: the disk at its start and its inputs since then identify its state, and replaying them restores it.

import type { Message } from "../../../../durable/raft/message.ts";
import { CoreAdapter, type Disk, type Input, type Output, type View } from "./core-adapter.ts";

interface Transition extends Output {
  readonly next: ReplicaState;
}

type Origin =
  | { readonly id: string; readonly disk: Disk; readonly nowMs: number }
  | { readonly previous: ReplicaState; readonly input: Input; readonly nowMs: number };

/** Numbers the states and messages of one search. Equal ones get equal numbers. */
export class Catalogue {
  #count = 0;
  readonly #starts = new Map<string, ReplicaState>();
  readonly #numbersByText = new Map<string, number>();
  readonly #numbers = new WeakMap<Message, number>();

  nextNumber(): number {
    return this.#count++;
  }

  numberOf(message: Message): number {
    let number = this.#numbers.get(message);
    if (number === undefined) {
      number = remembered(this.#numbersByText, JSON.stringify(message), () => this.nextNumber());
      this.#numbers.set(message, number);
    }
    return number;
  }

  start(id: string, incarnation: number, disk: Disk, nowMs: number): ReplicaState {
    const { hardState, commitIndex, log } = disk;
    const key = JSON.stringify([id, incarnation, nowMs, hardState, commitIndex, log.map(({ checksum }) => checksum)]);
    return remembered(this.#starts, key, () => {
      return new ReplicaState(this, incarnation, { id, disk, nowMs }, new CoreAdapter(id, incarnation, disk, nowMs));
    });
  }
}

export class ReplicaState {
  readonly number: number;
  readonly view: View;
  readonly #catalogue: Catalogue;
  readonly #incarnation: number;
  readonly #origin: Origin;
  #transitions: Map<string, Transition> | undefined;
  /** A core in this state. The first transition takes it, and later ones replay. */
  #core: CoreAdapter | undefined;

  constructor(catalogue: Catalogue, incarnation: number, origin: Origin, core: CoreAdapter) {
    this.number = catalogue.nextNumber();
    this.view = core.view;
    this.#catalogue = catalogue;
    this.#incarnation = incarnation;
    this.#origin = origin;
    this.#core = core;
  }

  /** Undefined: it has had an input since. */
  get startedMs(): number | undefined {
    return "disk" in this.#origin ? this.#origin.nowMs : undefined;
  }

  /** Returns the same object for the same input, so the core runs each transition once. */
  after(input: Input, nowMs: number): Transition {
    const name = input.kind === "message" ? this.#catalogue.numberOf(input.message) : JSON.stringify(input);
    this.#transitions ??= new Map();
    return remembered(this.#transitions, `${nowMs} ${name}`, () => this.afterOnce(input, nowMs));
  }

  /** As `after`, for a state that is not compared with others. It is not kept in memory. */
  afterOnce(input: Input, nowMs: number): Transition {
    const core = this.#takeCore();
    const { sent, sentBeforeWrite } = core.handle(input, nowMs);
    const next = new ReplicaState(this.#catalogue, this.#incarnation, { previous: this, input, nowMs }, core);
    return { sent, sentBeforeWrite, next };
  }

  restarted(nowMs: number, disk = this.view.disk): ReplicaState {
    return this.#catalogue.start(this.view.id, this.#incarnation + 1, disk, nowMs);
  }

  #takeCore(): CoreAdapter {
    const kept = this.#core;
    this.#core = undefined;
    if (kept !== undefined) return kept;
    const origin = this.#origin;
    if ("disk" in origin) return new CoreAdapter(origin.id, this.#incarnation, origin.disk, origin.nowMs);
    const core = origin.previous.#takeCore();
    core.handle(origin.input, origin.nowMs);
    return core;
  }
}

function remembered<T>(map: Map<string, T>, key: string, create: () => T): T {
  const value = map.get(key) ?? create();
  map.set(key, value);
  return value;
}
