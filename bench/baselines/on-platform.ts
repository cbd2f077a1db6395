// Baseline: the Worker and object of row-write.ts, inside the same model of the platform as `npm start -- --platform`.
// The query names the object, so that many can hibernate side by side. Each starts empty.

import { OBJECTS_PATH } from "../../tools/platform/imposed.ts";
import { accountOf } from "../../tools/platform/workerd/account.ts";
import { Context } from "../../tools/platform/workerd/context.ts";
import { ObjectHost } from "../../tools/platform/workerd/object.ts";
import { modelledNamespace } from "../../tools/platform/workerd/stubs.ts";
import { entryReply, keyOf, TableStore } from "./shared.ts";

class EmptyStore extends TableStore<object> {
  constructor(state: DurableObjectState, env: object) {
    super(state, env, []);
  }
}

export class Store extends ObjectHost {
  constructor(state: DurableObjectState, env: object) {
    super(state, env, EmptyStore);
  }
}

export default {
  async fetch(request, env): Promise<Response> {
    const account = accountOf(env);
    const { pathname, search } = new URL(request.url);
    if (pathname === OBJECTS_PATH) return Response.json(account.list());
    const stores = modelledNamespace(new Context(account, account.edge), "Store", env.STORE);
    const store = (stores as DurableObjectNamespace<EmptyStore>).getByName(search);
    if (request.method === "GET") return entryReply(await store.read(keyOf(request)));
    await store.write(keyOf(request), await request.arrayBuffer());
    return new Response(null, { status: 204 });
  },
} satisfies ExportedHandler<{ readonly STORE: Parameters<typeof modelledNamespace>[2] }>;
