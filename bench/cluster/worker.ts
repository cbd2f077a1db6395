// The Worker of `npm run bench -- cluster`: Halo and one plain Durable Object, which serve the same paths. Halo's code
// is unchanged. Its replicas get one more method, which tells in which process they run.

import { DurableObject } from "cloudflare:workers";
import halo, { HaloReplica as Replica } from "../../worker/index.ts";
import { entryReply, keyOf } from "../baselines/shared.ts";

export { HaloDirectory, HaloEntrypoint } from "../../worker/index.ts";

interface Env {
  /** The number of this process. */
  readonly PROCESS: string;
  /** Which store this service is. */
  readonly STORE: "halo" | "plain";
  readonly BENCH_REPLICAS: DurableObjectNamespace<HaloReplica>;
  readonly BENCH_PLAIN: DurableObjectNamespace<PlainStore>;
}

export class HaloReplica extends Replica {
  process(): string {
    return (this.env as Env).PROCESS;
  }
}

export class PlainStore extends DurableObject<Env> {
  process(): string {
    return this.env.PROCESS;
  }

  read(key: string): string | undefined {
    return this.ctx.storage.kv.get(key);
  }

  /** Returns whether the key is new. */
  write(key: string, value: string): boolean {
    const isNew = this.read(key) === undefined;
    this.ctx.storage.kv.put(key, value);
    return isNew;
  }
}

async function servePlain(request: Request, env: Env): Promise<Response> {
  const store = env.BENCH_PLAIN.getByName("store");
  if (new URL(request.url).pathname === "/process") return new Response(await store.process());
  if (request.method === "PUT") {
    const isNew = await store.write(keyOf(request), await request.text());
    return new Response(null, { status: isNew ? 201 : 204 });
  }
  const value = await store.read(keyOf(request));
  return value === undefined ? Response.json({ type: "/problems/not-found" }, { status: 404 }) : entryReply(value);
}

export default {
  async fetch(request, env, context): Promise<Response> {
    if (env.STORE === "plain") return await servePlain(request, env);
    const { pathname, searchParams } = new URL(request.url);
    if (pathname !== "/process") return await halo.fetch(request, env, context);
    return new Response(await env.BENCH_REPLICAS.getByName(searchParams.get("replica") ?? "").process());
  },
} satisfies ExportedHandler<Env>;
