// One request to the application. Its handler runs in an edge's isolate, with that isolate's copy of the client. If the
// request ends early, the handler stops at its next await, so workloads record a call before they wait for it.

import type { ClientOptions, Halo, HaloBinding } from "../../../client/index.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import type { Invocation } from "../../support/platform/edge-isolate.ts";
import type { WorkerModule } from "../../support/platform/isolate.ts";
import type { VirtualTime } from "../../support/platform/virtual-time.ts";
import type { SeededRandom } from "../../support/random.ts";
import { type Call, type CallError, type CallSpec, FAILURES, type Space } from "./call.ts";
import type { Checker } from "./violation.ts";

/** No call of a workload waits this long, whatever has failed. */
const CALL_MS_MAX = 150_000;

export interface Edge {
  readonly region: Region;
  readonly isolate: number;
  readonly machine: string;
  /** How its application reaches Halo. */
  readonly connection: "embedded" | "service" | "http";
}

/** What a visit needs of its world. */
interface VisitPorts {
  readonly time: VirtualTime;
  readonly nowMs: number;
  readonly homes: readonly Region[];
  readonly calls: Call[];
  sleep(ms: number): Promise<void>;
  noteCall(call: Call): void;
  violation(checker: Checker, kind: string, message: string, where: { call: Call }): void;
}

const copies = new WeakMap<HaloBinding, HaloBinding>();

/** A copy of `embedded` gets a request even for a local hit. An isolate has one, by which its clients share their state. */
function alwaysRequesting(embedded: HaloBinding): HaloBinding {
  const copy = copies.get(embedded) ?? { ...embedded };
  copies.set(embedded, copy);
  return copy;
}

export class Visit {
  readonly edge: Edge;
  readonly invocation: Invocation;
  readonly random: SeededRandom;
  /** When the visitor left, or the handler returned without waiting. Undefined: neither has happened. */
  leftMs: number | undefined;
  readonly #world: VisitPorts;
  readonly #open = new Set<Call>();

  constructor(world: VisitPorts, edge: Edge, invocation: Invocation, random: SeededRandom) {
    this.#world = world;
    this.edge = edge;
    this.invocation = invocation;
    this.random = random;
  }

  /** The package's exports in this isolate. */
  get app(): WorkerModule["application"] {
    return this.invocation.isolate.worker.application;
  }

  /** A client of all homes. Its hidden errors go to the calls that are open. With a `token`, it uses HTTP. */
  rootClient(options: ClientOptions = {}, token?: string): Halo {
    const { entrypoint, worker } = this.invocation.isolate;
    const connections = {
      embedded: { binding: this.edge.isolate % 2 === 0 ? worker.embedded : alwaysRequesting(worker.embedded) },
      service: { binding: entrypoint as HaloBinding },
      http: { url: ORIGIN, token: token ?? TOKEN },
    };
    const onError = (error: CallError) => {
      for (const call of this.#open) call.hidden.push(error);
    };
    return new this.app.Halo({
      onError,
      ...options,
      ...connections[token === undefined ? this.edge.connection : "http"],
    });
  }

  /**
   * Returns an `onError` for a client that is made within a call. Race: its work in `waitUntil` fails during the visit's
   * next call, which is not to blame.
   */
  onErrorOfOpenCalls(): (error: CallError) => void {
    const calls = [...this.#open];
    return (error) => {
      for (const call of calls) if (this.#open.has(call)) call.hidden.push(error);
    };
  }

  client({ namespace, home }: Space, options: ClientOptions = {}, token?: string): Halo {
    const halo = this.rootClient({ ...(namespace !== "" && { namespace }), ...options }, token);
    return this.#world.homes.length === 1 && this.random.chance(0.8) ? halo : halo.at(home);
  }

  /** Never resolves if the request ends first. */
  sleep(ms: number): Promise<void> {
    return this.invocation.waitFor(this.#world.sleep(ms));
  }

  /** Makes a call, and returns its record when it has ended. Never rejects. `keep` gets the record at once. */
  async call<T>(spec: CallSpec, send: () => Promise<T>, keep?: (call: Call<T>) => void): Promise<Call<T>> {
    const { invocation } = this;
    const world = this.#world;
    const call = this.#begin<T>(spec);
    keep?.(call);
    const isRunning = () => invocation.isolate.invocations.has(invocation);
    const cancel = world.time.after(CALL_MS_MAX, () => {
      if (isRunning()) world.violation("containment", "call hangs", `${spec.label} has not returned`, { call });
      invocation.end();
    });
    const hadCallsLeft = invocation.left.objectCalls > 0;
    try {
      Object.assign(call, { value: await invocation.waitFor(send()), outcome: "ok" });
    } catch (thrown) {
      const error = thrown as CallError;
      const outcome = FAILURES[error.name] ?? (spec.expects?.includes(error.name) ? "refused" : "unknown");
      Object.assign(call, { error, outcome });
    }
    cancel();
    this.#open.delete(call);
    call.endMs = world.nowMs;
    call.callsAtEnd = world.calls.length;
    if (Math.min(...Object.values(invocation.left)) < 0) call.exhausted = hadCallsLeft ? "during" : "before";
    world.noteCall(call);
    return call;
  }

  #begin<T>(spec: CallSpec): Call<T> {
    const call: Call<T> = {
      ...spec,
      edge: this.edge.machine,
      isolate: this.invocation.isolate,
      callsAtStart: this.#world.calls.length,
      callsAtEnd: Number.POSITIVE_INFINITY,
      startMs: this.#world.nowMs,
      endMs: Number.POSITIVE_INFINITY,
      outcome: "unknown",
      value: undefined,
      error: undefined,
      hidden: [],
      exhausted: undefined,
    };
    this.#world.calls.push(call);
    this.#open.add(call);
    return call;
  }
}
