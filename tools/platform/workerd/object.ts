// The Durable Object that workerd runs in place of one of Halo's. It starts Halo's object after production's start time,
// and passes calls on to it. Hibernation is workerd's own: after ten idle seconds, as in production. So are the limit
// on timers, and eviction: 70 to 140 s after the last incoming event, even if timers or `waitUntil` are pending.

import { DurableObject } from "cloudflare:workers";
import { PLATFORM_ERRORS } from "../profiles.ts";
import { accountOf, type ObjectRecord } from "./account.ts";
import { Context } from "./context.ts";
import { runtime, sleep } from "./runtime.ts";
import { imposeOnStorage } from "./storage.ts";
import { type HostRpc, modelledExports, modelledId } from "./stubs.ts";

/** An active object is billed as 128 MB, whatever it uses. */
const BILLED_GB = 0.128;

type ObjectClass = new (state: DurableObjectState, env: object) => object;

export abstract class ObjectHost extends DurableObject<object> implements HostRpc {
  readonly #record: ObjectRecord;
  readonly #context: Context;
  readonly #exports: object;
  readonly #started: Promise<void>;
  readonly #Hosted: ObjectClass;
  #hosted: object | undefined;

  constructor(state: DurableObjectState, env: object, Hosted: ObjectClass) {
    super(state, env);
    const account = accountOf(env);
    const record = account.object(state.id);
    const hasData = [...state.storage.kv.list({ limit: 1 })].length > 0;
    this.#started = sleep(account.start(record, hasData));
    this.#Hosted = Hosted;
    this.#record = record;
    this.#context = new Context(account, record.place, (wasBusy) => this.#noteActivity(wasBusy));
    this.#exports = modelledExports(this.#context, state.exports);
    imposeOnStorage(state.storage, this.#context, record);
    Object.defineProperty(state, "id", { value: modelledId(state.id) });
    const abort = state.abort.bind(state);
    record.wasReset = false;
    state.abort = (...args) => {
      record.wasReset = true;
      return abort(...args);
    };
  }

  async deliver(depth: number, method: string, args: unknown[]): Promise<unknown> {
    const context = this.#context;
    context.account.quotas.charge("objectRequestsPerDay", 1);
    await this.#started;
    context.beginEvent();
    const end = context.depth.arrive(depth);
    try {
      // Copies the reply now, because the real runtime also copies it before the output gate holds it.
      return structuredClone(await context.run(this.#exports, () => this.#invoke(method, args)));
    } finally {
      await context.passGate();
      this.#noteActivity(true);
      end();
    }
  }

  override async alarm(): Promise<void> {
    await this.deliver(1, "alarm", []);
  }

  reset(): void {
    this.ctx.abort(PLATFORM_ERRORS.codeUpdated);
  }

  #invoke(method: string, args: unknown[]): unknown {
    this.#hosted ??= new this.#Hosted(this.ctx, this.env);
    return Reflect.apply(Reflect.get(this.#hosted, method), this.#hosted, args);
  }

  #noteActivity(wasBusy: boolean): void {
    const nowMs = runtime.now();
    const activeMs = wasBusy ? nowMs - (this.#record.lastActiveMs ?? nowMs) : 0;
    this.#context.account.quotas.charge("objectGbSecondsPerDay", (activeMs / 1_000) * BILLED_GB);
    this.#record.lastActiveMs = nowMs;
  }
}
