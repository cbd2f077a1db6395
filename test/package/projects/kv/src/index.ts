// An application on Workers KV that knows nothing of Halo.

async function everything(kv: KVNamespace): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {};
  for (let cursor: string | null = null; ; ) {
    const page: KVNamespaceListResult<unknown> = await kv.list({ limit: 50, cursor });
    const values = page.keys.length > 0 ? await kv.get(page.keys.map(({ name }) => name)) : new Map();
    for (const { name, ...options } of page.keys) found[name] = { value: values.get(name), ...options };
    if (page.list_complete) return found;
    cursor = page.cursor;
  }
}

export default {
  async fetch(request, env) {
    const { searchParams } = new URL(request.url);
    const key = searchParams.get("key");
    if (key === null) return Response.json(await everything(env.SESSIONS));
    if (request.method === "PUT") {
      const sent = await request.json<{ value: string } & KVNamespacePutOptions>();
      await env.SESSIONS.put(key, sent.value, sent);
    }
    if (request.method === "DELETE") await env.SESSIONS.delete(key);
    return Response.json(await env.SESSIONS.get<number>(key, "json"));
  },
} satisfies ExportedHandler<Env>;
