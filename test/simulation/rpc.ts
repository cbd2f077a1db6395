// Calls between machines, as Durable Object RPC makes them: a call leaves when its caller's output gate lets it, arrives at
// an instance or starts one, is answered when that instance's gate opens, and may get lost, hang or break at every step.

import { IDEMPOTENCY_RETENTION_MS } from "../../common/keys/limits.ts";
import { PLATFORM_ERRORS } from "../../tools/platform/profiles.ts";
import { HANG_MS_MAX, type MessageKind, type Network } from "../support/network.ts";
import type { SeededRandom } from "../support/random.ts";
import {
  connectionLost,
  connectionRefused,
  drawResetFlags,
  objectReset,
  overloaded,
  type ResetFlag,
} from "./call-errors.ts";
import { type Coverage, resetName } from "./coverage.ts";
import type { EventLoop } from "./event-loop.ts";
import type { Instance } from "./instance.ts";
import { FIRST_DEPTH, type Platform } from "./platform.ts";
import type { ReplicaFault } from "./replica-faults.ts";
import type { ReplicaHost } from "./replica-host.ts";

/** Who calls: an instance of a replica, or an edge. */
export interface Caller {
  /** Name of its machine. */
  readonly name: string;
  readonly isAlive: boolean;
  /** Frozen until then. */
  readonly busyUntilMs: number;
  /** The depth of the newest call to it, which a new stub inherits. Absent: that of a request to a Worker. */
  readonly depth?: number;
  /** Its calls without an answer. Absent: they belong to many requests, and the limit on open calls does not apply. */
  readonly outgoing?: OutgoingCalls;
  /** Absent: nothing is wrong with it. */
  readonly fault?: ReplicaFault | undefined;
  /** Runs `send` once everything written before is durable. */
  whenGateOpens(send: () => void): void;
  /** Runs an event of the caller's. */
  enter(run: () => void): void;
}

export class OutgoingCalls {
  open = 0;
  /** Each sends a call that waits until fewer are open. */
  readonly waiting: (() => void)[] = [];

  /** Sends the waiting calls that the limit allows. */
  release(openMax: number | null): void {
    while (this.open < (openMax ?? Number.POSITIVE_INFINITY) && this.waiting.length > 0) this.waiting.shift()?.();
  }
}

/** A stub keeps the depth at which it was made. */
export interface Stub {
  readonly depth: number;
}

export interface CallOptions<T> {
  /** Absent: a new one. */
  readonly stub?: Stub;
  readonly label: string;
  readonly kind: MessageKind;
  /** The network may deliver it twice. Never for a client's writes: the platform does not repeat a call. */
  readonly isRepeatable: boolean;
  /** The call has passed the caller's gate. */
  readonly onLeave?: () => void;
  readonly run: (instance: Instance) => T | Promise<T>;
  /** What an object of a lost home answers, in which no replica is opened; absent: nothing but that it has failed. */
  readonly ifRetired?: (host: ReplicaHost) => T | Promise<T>;
  /** The answer has passed the gate of the instance that gave it. */
  readonly onReplyLeaves?: (reply: T, by: Instance) => void;
}

const LOCAL_FAILURE_MS = 1;
/** A reset in mid-call comes within this time, which is enough to store and send an entry. */
const RESET_MS_MAX = 40;

const INCOMING_FAULT_NAMES = {
  fail: "call to a faulty replica failed",
  hang: "call to a faulty replica hung",
  reject: "call rejected by a faulty or busy replica",
} as const;

export class Rpc {
  readonly loop: EventLoop;
  readonly network: Network;
  readonly platform: Platform;
  readonly note: (who: string, what: "<-" | "->", whom: string, label: string) => void;
  /** Called when a call or its reply leaves or arrives. */
  onStep: ((caller: Caller, to: ReplicaHost, label: string) => void) | undefined;
  /** Called when a call is made. */
  onCall: ((caller: Caller, label: string) => void) | undefined;
  /** Whether lost calls stay open, however long they are silent, and even if the network is whole again. */
  keepsLostCalls = false;
  readonly #coverage: Coverage;
  readonly #random: SeededRandom;
  readonly #hung = new Set<() => void>();

  constructor(
    world: Pick<Rpc, "loop" | "network" | "platform"> & { readonly coverage: Coverage },
    random: SeededRandom,
    note: Rpc["note"],
  ) {
    this.loop = world.loop;
    this.network = world.network;
    this.platform = world.platform;
    this.#coverage = world.coverage;
    this.note = note;
    this.#random = random;
  }

  call<T>(caller: Caller, to: ReplicaHost, options: CallOptions<T>): Promise<T> {
    this.onCall?.(caller, options.label);
    return new Promise((resolve, reject) => {
      const call = new Call(this, caller, to, options, resolve, reject);
      caller.whenGateOpens(() => this.#admit(caller, call));
    });
  }

  /** Applies the platform's limits to a call that has passed the gate. */
  #admit<T>({ outgoing }: Caller, call: Call<T>): void {
    const { callDepthMax, openCallsMax } = this.platform.limits;
    if (callDepthMax !== null && call.depth > callDepthMax) {
      this.#coverage.count("call refused for its depth");
      call.refuse(new Error(PLATFORM_ERRORS.callDepth));
    } else if (outgoing !== undefined && openCallsMax !== null && outgoing.open >= openCallsMax) {
      this.#coverage.count("call waited for other open calls");
      outgoing.waiting.push(() => call.depart());
    } else call.depart();
  }

  /** Connections that hang break now: the network is whole again. */
  breakHung(): void {
    if (this.keepsLostCalls) return;
    for (const broken of this.#hung) this.loop.after(this.#random.between(0, 50), broken);
    this.#hung.clear();
  }

  /** Nobody hears of the call for as long as a connection can be silent. */
  hang(broken: () => void): void {
    this.#hung.add(broken);
    if (this.keepsLostCalls) return;
    this.loop.after(HANG_MS_MAX, () => {
      if (this.#hung.delete(broken)) broken();
    });
  }
}

/** One call on its way. It may arrive twice; the caller hears of it once at most. */
class Call<T> {
  readonly depth: number;
  #isOpen = false;
  readonly #rpc: Rpc;
  readonly #caller: Caller;
  readonly #to: ReplicaHost;
  readonly #options: CallOptions<T>;
  readonly #resolve: (value: T) => void;
  readonly #reject: (error: Error) => void;

  constructor(
    rpc: Rpc,
    caller: Caller,
    to: ReplicaHost,
    options: CallOptions<T>,
    resolve: (value: T) => void,
    reject: (error: Error) => void,
  ) {
    this.#rpc = rpc;
    this.#caller = caller;
    this.#to = to;
    this.#options = options;
    this.#resolve = resolve;
    this.#reject = reject;
    this.depth = ((options.stub ?? caller).depth ?? FIRST_DEPTH) + 1;
  }

  /** Fails without leaving. */
  refuse(error: Error): void {
    this.#rpc.loop.after(LOCAL_FAILURE_MS, () => this.#fail(error));
  }

  depart(): void {
    this.#isOpen = true;
    if (this.#caller.outgoing !== undefined) this.#caller.outgoing.open++;
    this.#options.onLeave?.();
    this.#step();
    const { loop, network } = this.#rpc;
    if (this.#meetsOutgoingFault()) return;
    const fate = network.fate(this.#caller.name, this.#to.name, this.#options.kind);
    if (fate.kind === "lost") this.#rpc.hang(() => this.#fail(connectionLost()));
    else if (fate.kind === "refused") loop.after(fate.delayMs, () => this.#fail(connectionRefused()));
    else {
      const sentMs = loop.nowMs;
      // A leap of the clocks must not carry a retry beyond the day for which shards remember its idempotency key.
      const isExpired = () => this.#options.kind === "write" && loop.nowMs - sentMs > IDEMPOTENCY_RETENTION_MS / 2;
      const delayMs = this.#slowedMs(fate.delayMs) + this.#to.queueMs(this.#caller.name);
      loop.after(delayMs, () => (isExpired() ? this.#fail(connectionLost()) : this.#arrive()));
      const repeatDelayMs = this.#options.isRepeatable ? network.repeatDelayMs() : undefined;
      if (repeatDelayMs !== undefined) loop.after(delayMs + repeatDelayMs, () => this.#arrive());
    }
  }

  #meetsOutgoingFault(): boolean {
    const outgoing = this.#caller.fault?.outgoing;
    if (outgoing === undefined) return false;
    this.#to.world.coverage.count("call of a faulty replica failed");
    if (outgoing === "fail") this.refuse(connectionLost());
    else this.#rpc.hang(() => this.#fail(connectionLost()));
    return true;
  }

  #meetsIncomingFault(): boolean {
    const incoming = this.#to.incomingFault(this.#caller.name);
    if (incoming === undefined) return false;
    this.#to.world.coverage.count(INCOMING_FAULT_NAMES[incoming]);
    if (incoming === "hang") this.#rpc.hang(() => this.#fail(connectionLost()));
    else this.#sendBack(() => this.#fail(incoming === "reject" ? overloaded() : connectionLost()));
    return true;
  }

  #slowedMs(ms: number): number {
    return ms * Math.max(this.#caller.fault?.slowdown ?? 1, this.#to.fault?.slowdown ?? 1);
  }

  #arrive(): void {
    const to = this.#to;
    const waitMs = to.arrivalDelayMs();
    if (waitMs > 0) {
      this.#rpc.loop.after(waitMs, () => this.#arrive());
      return;
    }
    if (to.isDown) {
      this.#sendBack(() => this.#fail(connectionRefused()));
      return;
    }
    if (this.#meetsIncomingFault()) return;
    if (to.isRetired) {
      this.#meetRetired();
      return;
    }
    const startMs = to.startDelayMs();
    if (startMs > 0) {
      this.#rpc.loop.after(startMs, () => this.#arrive());
      return;
    }
    const instance = to.instanceFor(this.#caller.name);
    if (instance === undefined) {
      this.#sendBack(() => this.#fail(objectReset()));
      return;
    }
    this.#rpc.note(instance.label, "<-", this.#caller.name, this.#options.label);
    this.#step();
    this.#handle(instance);
  }

  /** No replica is ever opened there again. */
  #meetRetired(): void {
    const to = this.#to;
    const { ifRetired } = this.#options;
    if (ifRetired === undefined) this.#sendBack(() => this.#fail(objectReset()));
    else {
      void Promise.resolve(ifRetired(to)).then((answer) =>
        this.#sendBack(() => this.#settle(() => this.#resolve(answer))),
      );
    }
  }

  #handle(instance: Instance): void {
    const open = {
      broken: (): void => {
        const error = objectReset(this.#resetFlags());
        this.#sendBack(() => this.#fail(error), instance.name);
      },
    };
    const isReset = this.#planReset(instance);
    const answerError = (error: unknown): void => {
      instance.threw(error);
      if (instance.openCalls.delete(open)) open.broken();
    };
    const answer = (value: T): void => {
      if (!instance.isAlive) return;
      instance.whenGateOpens(() => {
        if (isReset) return void this.#resetAfter(0, instance);
        if (!instance.openCalls.delete(open)) return;
        this.#options.onReplyLeaves?.(value, instance);
        this.#step();
        this.#sendBack(() => this.#settle(() => this.#resolve(value)), instance.name);
      });
    };
    instance.openCalls.add(open);
    instance.depth = this.depth;
    instance.enter(() => {
      try {
        const result = this.#options.run(instance);
        if (result instanceof Promise) result.then(answer, answerError);
        else answer(result);
      } catch (error) {
        answerError(error);
      }
    });
  }

  /** Returns whether a faulty replica is reset during this call: at a random moment, or in place of its reply. */
  #planReset(instance: Instance): boolean {
    const { fault, world } = this.#to;
    if (instance.isZombie || !world.faultRandom.chance(fault?.resets?.share ?? 0)) return false;
    if (world.faultRandom.chance(0.5)) this.#resetAfter(world.faultRandom.between(0, RESET_MS_MAX), instance);
    return true;
  }

  #resetAfter(ms: number, instance: Instance): void {
    this.#rpc.loop.after(ms, () => this.#to.crash("reset in mid-call", instance));
  }

  /** Undefined: those of an ordinary reset. */
  #resetFlags(): readonly ResetFlag[] | undefined {
    const { fault, world } = this.#to;
    if (fault?.resets === undefined) return undefined;
    const flags = fault.resets.flags ?? drawResetFlags(world.faultRandom);
    world.coverage.count(resetName(flags));
    return flags;
  }

  #sendBack(deliver: () => void, from = this.#to.name): void {
    const { loop, network } = this.#rpc;
    const { kind } = this.#options;
    const fate = network.fate(from, this.#caller.name, kind === "append" ? "append_reply" : kind);
    if (fate.kind === "delivered") loop.after(this.#slowedMs(fate.delayMs), deliver);
    else if (fate.kind === "refused") loop.after(fate.delayMs, () => this.#fail(connectionLost()));
    else this.#rpc.hang(() => this.#fail(connectionLost()));
  }

  #fail(error: Error): void {
    this.#settle(() => this.#reject(error));
  }

  #settle(run: () => void): void {
    const { loop, platform } = this.#rpc;
    if (!this.#caller.isAlive) return;
    if (loop.nowMs < this.#caller.busyUntilMs) {
      loop.at(this.#caller.busyUntilMs + platform.resumeMs(), () => this.#settle(run));
      return;
    }
    this.#rpc.note(this.#caller.name, "->", this.#to.name, this.#options.label);
    this.#step();
    this.#close();
    this.#caller.enter(run);
  }

  /** Lets calls go that have waited for this one. */
  #close(): void {
    const { outgoing } = this.#caller;
    if (!this.#isOpen || outgoing === undefined) return;
    this.#isOpen = false;
    outgoing.open--;
    outgoing.release(this.#rpc.platform.limits.openCallsMax);
  }

  #step(): void {
    this.#rpc.onStep?.(this.#caller, this.#to, this.#options.label);
  }
}
