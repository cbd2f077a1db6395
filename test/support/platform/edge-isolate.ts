// One isolate of the Worker, and its invocations. Timers and calls belong to the invocation that has made them. When its
// handler returns or its visitor leaves, they stop, unless `waitUntil` keeps the invocation alive.

import type { Region } from "../../../routing/regions/region.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import type { Infrastructure } from "./infrastructure.ts";
import { evaluateEdge, Scope, type ScopePorts, type WorkerModule } from "./isolate.ts";
import type { Caller } from "./object-host.ts";

/** How long `waitUntil` extends an invocation: developers.cloudflare.com/workers/runtime-apis/context. */
export const WAIT_UNTIL_MS_MAX = 30_000;

/** `objectCalls`: to Cloudflare's own services. `subrequests`: by `fetch` and the Cache API together. */
export type SubrequestKind = "objectCalls" | "subrequests";

export interface EdgePorts extends Pick<ScopePorts, "time" | "release" | "log" | "dataCentre" | "caches"> {
  readonly infrastructure: Infrastructure;
  /** The variables may change while the isolate runs. */
  readonly env: () => object;
  readonly exportsFor: (caller: Caller) => ScopePorts["exports"];
  readonly fetch: (input: string | Request, init?: RequestInit) => Promise<Response>;
  readonly onBindingCall: () => unknown;
}

export class EdgeIsolate {
  readonly machine: string;
  readonly region: Region;
  readonly ports: EdgePorts;
  /** The Worker's exports, and the client as the application in this isolate has it. */
  readonly worker: WorkerModule;
  /** The invocations that have not ended. */
  readonly invocations = new Set<Invocation>();
  /** The binding to the Worker's own HaloEntrypoint. Each call is an invocation of its own, which ends with its caller. */
  readonly entrypoint = {
    request: (sent: unknown) => Scope.running.waitFor(this.#answerBinding(sent)),
  };

  constructor(machine: string, region: Region, ports: EdgePorts) {
    this.machine = machine;
    this.region = region;
    this.ports = ports;
    const startUp = new Invocation(this);
    this.worker = startUp.run(() => evaluateEdge(ports.release, ports.env));
    startUp.end();
  }

  /** Runs a handler, and finishes its invocation when it returns. */
  invoke<T>(handler: (invocation: Invocation) => Promise<T>): Promise<T> {
    const invocation = new Invocation(this);
    return invocation.run(() => handler(invocation)).finally(() => invocation.finish());
  }

  /** Runs the Worker's `fetch`. Its invocation lasts until the body has been read, or its `caller` has ended. */
  async fetch(request: Request, caller?: Scope): Promise<Response> {
    const invocation = new Invocation(this);
    caller?.onEnd.push(() => invocation.finish());
    const { waitUntil } = invocation;
    const response = await invocation.run(() => this.worker.default.fetch(request, this.ports.env(), { waitUntil }));
    return new Response(this.#streamed(invocation, response.body), response);
  }

  async #answerBinding(sent: unknown): Promise<unknown> {
    await this.ports.onBindingCall();
    if (Scope.running.isEnded) return undefined;
    const invocation = new Invocation(this);
    Scope.running.onEnd.push(() => invocation.finish());
    const entrypoint = new this.worker.HaloEntrypoint({ waitUntil: invocation.waitUntil }, this.ports.env());
    const reply = (await invocation.run(() => entrypoint.request?.(sent))) as { readonly body: unknown };
    const stream = this.#streamed(invocation, reply.body instanceof ReadableStream ? reply.body : null);
    return { ...reply, body: stream ?? reply.body };
  }

  /** Finishes the invocation at the end of the body. Time advances while a test waits for a chunk. */
  #streamed(invocation: Invocation, body: ReadableStream | null): ReadableStream | null {
    const reader = body?.getReader();
    const finish = () => invocation.finish();
    if (reader === undefined) {
      finish();
      return null;
    }
    reader.closed.then(finish, finish);
    const pull = async (controller: ReadableStreamDefaultController) => {
      const { done, value } = await this.ports.time.until(invocation.run(() => reader.read()));
      if (done) controller.close();
      else controller.enqueue(value);
    };
    const cancel = (reason: unknown) => invocation.run(() => reader.cancel(reason));
    return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
  }
}

export class Invocation implements Caller {
  readonly name = "edge";
  readonly machine: string;
  readonly region: Region;
  readonly isolate: EdgeIsolate;
  /** How many subrequests it may still make. Below zero: so many were refused. */
  readonly left: Record<SubrequestKind, number>;
  /** Called when all its work has stopped. */
  onEnd = () => {};
  /** How much later than usual it gets each reply, so that those of other invocations overtake it. */
  replyDelayMs = 0;
  readonly #scope: Scope;
  #background = 0;
  /** Undefined: its handler is running. */
  #cancelDeadline: (() => void) | undefined;

  constructor(isolate: EdgeIsolate) {
    const { ports } = isolate;
    const { infrastructure, time } = ports;
    const { objectCallsMax, subrequestsMax } = infrastructure.profile;
    ({ machine: this.machine, region: this.region } = isolate);
    this.isolate = isolate;
    this.left = { objectCalls: objectCallsMax, subrequests: subrequestsMax };
    this.#scope = new Scope({
      ...ports,
      clock: infrastructure.clockOf(this.machine, (ms, run) => time.after(ms, run)),
      entrypoint: isolate.entrypoint,
      exports: ports.exportsFor(this),
      onSubrequest: () => this.spend("subrequests"),
      onWaitUntil: (work) => {
        this.#background++;
        void work.then(() => {
          this.#background--;
          this.#endIfIdle();
        });
      },
    });
    isolate.invocations.add(this);
  }

  get waitUntil(): (work: Promise<unknown>) => void {
    return this.#scope.waitUntil;
  }

  run<T>(event: () => T): T {
    return this.#scope.run(event);
  }

  /** Beyond the limit, the runtime throws at once. */
  spend(kind: SubrequestKind): void {
    if (--this.left[kind] < 0) throw new Error(PLATFORM_ERRORS[kind]);
  }

  whenGateOpens(send: () => void): void {
    if (!this.#scope.isEnded) send();
  }

  waitFor<T>(reply: Promise<T>): Promise<T> {
    const delay = () => new Promise<void>((resolve) => this.isolate.ports.time.after(this.replyDelayMs, resolve));
    // biome-ignore lint/nursery/noMisusedPromises: `finally` waits for the delay, which never rejects.
    return this.#scope.waitFor(this.replyDelayMs === 0 ? reply : reply.finally(delay));
  }

  /** The response is complete, or the visitor has left. */
  finish(): void {
    if (this.#scope.isEnded) return;
    this.#cancelDeadline ??= this.isolate.ports.time.after(WAIT_UNTIL_MS_MAX, () => this.end());
    this.#endIfIdle();
  }

  /** Stops all work, even that in `waitUntil`. A call that has left still runs in its object. */
  end(): void {
    if (!this.isolate.invocations.delete(this)) return;
    this.#cancelDeadline?.();
    this.#scope.end();
    this.onEnd();
  }

  /** As in workerd, the promises that can settle do so first. They may call `waitUntil` again. */
  #endIfIdle(): void {
    if (this.#cancelDeadline === undefined || this.#background > 0) return;
    this.isolate.ports.time.after(0, () => this.#background === 0 && this.end());
  }
}
