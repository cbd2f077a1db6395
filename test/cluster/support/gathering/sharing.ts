// Requests and objects that share calls. Each path is a scenario, and each read returns the name of its call's sender.
// Calls end only after `release`, and the clock moves only when a scenario says so. So nothing depends on the
// machine's speed.

import { DurableObject, exports, WorkerEntrypoint, waitUntil } from "cloudflare:workers";
import { OVERLAPPING_READERS_MAX, SharedCalls } from "../../../../worker/shards/client/shared-calls.ts";

interface Env {
  readonly OBJECT: DurableObjectNamespace<Answering>;
}

const DEADLINE_MS = 60_000;

function createWorld() {
  const after = (ms: number, run: () => void) => {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  };
  const deps = { timers: { after }, now: (): number => world.nowMs, background: waitUntil, deadlineMs: DEADLINE_MS };
  const calls = new SharedCalls<string, { sender: string }>(deps);
  return { calls, nowMs: 0, events: new Set<string>(), exposed: undefined as PromiseWithResolvers<void> | undefined };
}
let world = createWorld();

async function until(event: string): Promise<void> {
  while (!world.events.has(event)) await scheduler.wait(1);
}

async function read(name: string): Promise<string | undefined> {
  world.events.add(name);
  const send = (sender: string) => until("release").then(() => ({ sender }));
  return (await world.calls.run({ id: "key", request: name, send, share: (result) => result }))?.sender;
}

export class Visitor extends WorkerEntrypoint {
  read(name: string) {
    return read(name);
  }

  leave(name: string): void {
    void read(name);
  }

  /** Makes the mistake that shared calls avoid: it leaves the resolution of its own promise to another request. */
  expose(name: string): void {
    world.events.add(name);
    world.exposed = Promise.withResolvers();
  }
}

export class Answering extends DurableObject {
  read(name: string) {
    return read(name);
  }

  load(name: string) {
    return this.ctx.blockConcurrencyWhile(() => read(name));
  }

  block(name: string) {
    world.events.add(name);
    return this.ctx.blockConcurrencyWhile(() => until("open"));
  }

  kill(): void {
    this.ctx.abort();
  }
}

type Step = (name: string) => Promise<unknown>;

/** Starts the steps as A, B and so on, each after the one before has begun. Then lets calls end, at the time `atMs`. */
async function play(atMs: number, ...steps: readonly Step[]): Promise<Promise<unknown>[]> {
  const results: Promise<unknown>[] = [];
  for (const [at, step] of steps.entries()) {
    results.push(step("ABCD".charAt(at)).catch(() => "failed"));
    await until("ABCD".charAt(at));
  }
  world.nowMs = atMs;
  world.events.add("release");
  return results;
}

export default {
  async fetch(request, env): Promise<Response> {
    const scenario = new URL(request.url).pathname.slice(1);
    const object = env.OBJECT.getByName(scenario);
    const { Visitor: visitors } = exports as unknown as { Visitor: Record<"read" | "leave" | "expose", Step> };
    const visit: Step = (name) => visitors.read(name);
    const leave: Step = (name) => visitors.leave(name);
    const expose: Step = (name) => visitors.expose(name);
    const inObject: Step = (name) => object.read(name);
    const load: Step = (name) => object.load(name);
    const block: Step = (name) => object.block(name);
    const kill: Step = (name) => object.kill().finally(() => world.events.add(name));
    const scenarios: Record<string, Parameters<typeof play>> = {
      "gated-reader": [0, visit, load],
      "gated-sender": [0, load, visit],
      "sender-leaves": [0, leave, visit],
      "follower-leaves": [0, visit, leave],
      "foreign-promise": [0, visit, expose],
      "gate-closes": [1_000, inObject, visit, block],
      "own-gate-closes": [1_000, inObject, load],
      "sender-killed": [1_000, inObject, visit, kill],
    };
    world = createWorld();
    for (let at = 0; at < OVERLAPPING_READERS_MAX; at++) void read("earlier");
    const results = await play(...(scenarios[scenario] ?? [0]));
    const senderOfB = await results[1];
    world.events.add("open");
    await Promise.all(results);
    world.exposed?.resolve();
    return new Response(String(senderOfB));
  },
} satisfies ExportedHandler<Env>;
