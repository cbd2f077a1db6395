// An application that knows only Workers KV, except for one line. Each place where code can get the binding writes a key.

import { DurableObject, env as imported, WorkerEntrypoint, WorkflowEntrypoint, withEnv } from "cloudflare:workers";
import { Hono } from "hono";
import type { HaloKVNamespace } from "../../../../client/kv/index.ts";
// @ts-expect-error The query makes the bundler load a second copy of the module, as a development server does.
import * as copy from "../../../../worker/kv-replacement.ts?copy";
import { storedBinding } from "./earlier-module.ts";

export { HaloDirectory, HaloEntrypoint, HaloKV, HaloReplica } from "../../../../worker/kv.ts";

interface Env {
  readonly SESSIONS: KVNamespace;
  /** A second binding to the Workers KV namespace of SESSIONS, which HALO_KV does not list. */
  readonly PLAIN: KVNamespace;
  /** HaloKV for the same namespace of Halo, without a migration. */
  readonly HALO: KVNamespace;
  readonly BUCKET: R2Bucket;
  readonly FLOW: Workflow;
}

interface Exports {
  readonly default: Fetcher & { scheduled(): Promise<unknown>; queue(name: string, messages: []): Promise<unknown> };
  readonly Named: { write(): Promise<void> };
  readonly Room: { getByName(name: string): { write(): Promise<void>; load(): Promise<string | null> } };
  readonly HaloKV: (options: { readonly props: object }) => { migrate(job: object): Promise<{ pass: string }> };
}

export class Named extends WorkerEntrypoint<Env> {
  async write() {
    await this.env.SESSIONS.put("entrypoint", "1");
  }
}

export class Room extends DurableObject<Env> {
  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    void ctx.blockConcurrencyWhile(() => env.SESSIONS.put("constructor", "1"));
  }

  /** Reads while the input gate is closed, as an object does that loads its settings. */
  load() {
    return this.ctx.blockConcurrencyWhile(() => this.env.SESSIONS.get("setting"));
  }

  async write() {
    await Promise.all([this.env.SESSIONS.put("object", "1"), this.ctx.storage.setAlarm(Date.now())]);
  }

  override async alarm() {
    await this.env.SESSIONS.put("alarm", "1");
  }
}

export class Flow extends WorkflowEntrypoint<Env> {
  override async run() {
    await this.env.SESSIONS.put("workflow", "1");
  }
}

const namesIn = async (kv: KVNamespace) => (await kv.list()).keys.map(({ name }) => name);

/** R2 shares Halo's thread here. On a busy machine, more uploads at once would hold a read beyond KV's fixed deadline. */
const UPLOADS_MAX = 2;
let uploads = 0;

const READS_IN_A_ROW = 10;

const app = new Hono<{ Bindings: Env }>()
  .onError((error, c) => c.json(String(error)))
  .get("/write", async ({ env, executionCtx, json }) => {
    const own = (executionCtx as unknown as { exports: Exports }).exports;
    await Promise.all([
      env.SESSIONS.put("hono", "1"),
      (imported as Env).SESSIONS.put("imported", "1"),
      storedBinding.put("stored", "1"),
      own.Named.write(),
      own.Room.getByName("a").write(),
      own.default.scheduled(),
      own.default.queue("jobs", []),
      env.FLOW.create(),
    ]);
    return json("written");
  })
  .get("/gated", async ({ env, executionCtx, json }) => {
    const own = (executionCtx as unknown as { exports: Exports }).exports;
    await env.SESSIONS.put("setting", "1");
    let isDone = false;
    const traffic = Array.from({ length: 8 }, async () => {
      for (let reads = 1; !isDone; reads++) {
        await env.SESSIONS.get("setting");
        // Race: local workerd runs no timer while calls within its process follow each other without a pause. An object
        // that waits for a timer would then exceed the 30 s of `blockConcurrencyWhile`.
        if (reads % READS_IN_A_ROW === 0) await scheduler.wait(1);
      }
    });
    const loaded = await Promise.all(Array.from({ length: 20 }, (_, at) => own.Room.getByName(`${at}`).load()));
    isDone = true;
    await Promise.all(traffic);
    return json([...new Set(loaded)]);
  })
  .get("/reload", async ({ env, json }) => {
    copy.replaceKVBindings();
    await copy.workersKVOf(env, "SESSIONS").put("only in KV", "1");
    await env.SESSIONS.put("only in Halo", "1");
    return json("reloaded");
  })
  .get("/redeployed", async ({ env, json }) => {
    const put = (key: string, current: object) => withEnv(current, () => storedBinding.put(key, "1"));
    await put("1 unlisted", env);
    await put("2 migrating", { ...env, HALO_KV: { SESSIONS: { namespace: "kv.sessions", read: "kv" } } });
    await put("3 listed", { ...env, HALO_KV: { SESSIONS: { namespace: "kv.sessions" } } });
    await put("4 hidden", {});
    await put("5 removed", env);
    return json("written");
  })
  .get("/unbound", async ({ env, json }) => {
    await env.PLAIN.put("session", "stale");
    return json(await withEnv({ ...env, HALO_KV: undefined, SESSIONS: env.HALO }, () => storedBinding.get("session")));
  })
  .get("/transferred", async ({ env, json }) => {
    await env.SESSIONS.put("bytes", "value");
    const read = async () => {
      const bytes = new Uint8Array((await env.SESSIONS.get("bytes", "arrayBuffer")) ?? new ArrayBuffer(0));
      const text = new TextDecoder().decode(bytes);
      structuredClone(bytes.fill(0), { transfer: [bytes.buffer] });
      return text;
    };
    return json([...new Set(await Promise.all(Array.from({ length: 20 }, read)))]);
  })
  .get("/keys", async ({ env, json }) => json({ halo: await namesIn(env.HALO), kv: await namesIn(env.PLAIN) }))
  .get("/source", async ({ env, executionCtx, json }) => {
    const own = (executionCtx as unknown as { exports: Exports }).exports;
    const service = own.HaloKV({ props: { namespace: "kv.sessions", kv: "SESSIONS", read: "kv" } });
    await env.PLAIN.put("old", "1");
    while ((await service.migrate({ name: "backfill", waitMs: 0 })).pass !== "done");
    await Promise.all([env.PLAIN.put("source", "kv"), env.HALO.put("source", "halo")]);
    const count = await (env.SESSIONS as HaloKVNamespace).increment("count").catch(() => "refused");
    return json([await env.SESSIONS.get("source"), await env.HALO.get("old"), count]);
  })
  .get("/text", async ({ env, json }) => {
    const text = `€${"a".repeat(17 * 1_048_576)}`;
    await env.SESSIONS.put("text", text);
    return json((await env.SESSIONS.get("text")) === text);
  })
  .get("/video", async ({ env, json }) =>
    json(await env.SESSIONS.put("video", new Uint8Array(2_000_000)).then(() => 0)),
  )
  .get("/slow/:binding{SESSIONS|HALO}", async ({ env, req, json }) => {
    const stream = await env[req.param("binding") as "HALO"].get("video", "stream");
    // Longer than the edge waits for a reader while its memory is scarce.
    await scheduler.wait(5_000);
    while (uploads >= UPLOADS_MAX) await scheduler.wait(10);
    uploads += 1;
    const stored = await env.BUCKET.put(crypto.randomUUID(), stream).finally(() => uploads--);
    return json(stored?.size ?? null);
  });

export default Object.assign(app, {
  scheduled: (_: unknown, env: Env) => env.SESSIONS.put("scheduled", "1"),
  queue: (_: unknown, env: Env) => env.SESSIONS.put("queue", "1"),
});
