// Halo's Worker with a route that runs one step of a job: /job/<name>/<halo or peer>/<step>/<size>/<round>. The route
// has no authentication, so this Worker is only for loopback.

import { DurableObject } from "cloudflare:workers";
import { Halo } from "../../client/index.ts";
import { haloKV } from "../../client/kv/index.ts";
import { kvNamespaceOf } from "../../common/keys/kv-namespace.ts";
import handler, { embedded } from "../../worker/index.ts";
import { JOBS, type Pair, type Stores } from "./jobs.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/index.ts";

export class Plain extends DurableObject<unknown> {
  readonly #sql = this.ctx.storage.sql;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    this.#sql.exec("CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value BLOB)");
  }

  read(keys: readonly string[]) {
    return keys.map((key) => this.#sql.exec("SELECT value FROM entries WHERE key = ?", key).toArray()[0]?.value);
  }

  write(pairs: readonly Pair[]): void {
    for (const pair of pairs) this.#sql.exec("INSERT OR REPLACE INTO entries VALUES (?, ?)", ...pair);
  }

  list() {
    return this.#sql.exec("SELECT key FROM entries ORDER BY key").toArray();
  }
}

const client = new Halo({ binding: embedded, deadlineMs: 60_000 });

export default {
  async fetch(...[request, env, ctx]: Parameters<typeof handler.fetch>): Promise<Response> {
    const [, route, name = "", side, step, size, round] = new URL(request.url).pathname.split("/");
    if (route !== "job") return await handler.fetch(request, env, ctx);
    const { KV } = env as unknown as { KV: Stores["kv"] };
    const { Plain: objects } = (ctx as unknown as { exports: { Plain: DurableObjectNamespace<Plain> } }).exports;
    // Each job has its own keys, because several share a process. Requests from outside name no namespace.
    const namespace = JOBS[name]?.isOutside ? undefined : name;
    const halo = namespace === undefined ? client : client.namespace(namespace);
    const kvData = client.namespace(kvNamespaceOf(namespace));
    const kv = side === "peer" ? KV : haloKV(halo);
    const stores = { halo, kv, kvData, plain: objects.getByName(name), pause: (ms: number) => scheduler.wait(ms) };
    const steps = side === "peer" ? JOBS[name]?.peer : JOBS[name];
    await steps?.[step as "run"]?.(stores as unknown as Stores, Number(size), Number(round));
    return new Response("");
  },
};
