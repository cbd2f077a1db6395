// The main module of `npm start -- --platform`: Halo's unchanged Worker, inside the model of the platform. Only local
// clusters bundle this folder. It imposes every figure of a profile except the limits on memory, CPU time and the
// account's storage, and the time until hibernation.

// biome-ignore assist/source/organizeImports: This replaces the clock and timers, which the Worker reads when it loads.
import { Context } from "./context.ts";
import type { HaloRequest, HaloResponse } from "../../../client/wire/transport.ts";
import worker, * as halo from "../../../worker/index.ts";
import { FAULT_PATH, type Fault, OBJECTS_PATH } from "../imposed.ts";
import { PLATFORM_ERRORS } from "../profiles.ts";
import { type Account, accountOf } from "./account.ts";
import { ObjectHost } from "./object.ts";
import { runtime } from "./runtime.ts";
import { modelledExports, type Namespaces } from "./stubs.ts";

export class HaloReplica extends ObjectHost {
  constructor(state: DurableObjectState, env: object) {
    super(state, env, halo.HaloReplica);
  }
}

export class HaloDirectory extends ObjectHost {
  constructor(state: DurableObjectState, env: object) {
    super(state, env, halo.HaloDirectory);
  }
}

/** A call through a service binding is part of its caller's request, so it uses up no quota. */
export class HaloEntrypoint extends halo.HaloEntrypoint {
  override request(request: HaloRequest): Promise<HaloResponse> {
    return atEdge(this.env, this.ctx, () => super.request(request));
  }
}

export default {
  async fetch(request: Request, env: { readonly HALO_TOKEN: string }, ctx: ExecutionContext): Promise<Response> {
    const account = accountOf(env);
    const { pathname } = new URL(request.url);
    if ([FAULT_PATH, OBJECTS_PATH].includes(pathname)) {
      if (request.headers.get("Authorization") !== `Bearer ${env.HALO_TOKEN}`)
        return new Response(null, { status: 401 });
      if (pathname === OBJECTS_PATH) return Response.json(account.list());
      await inject(await request.json<Fault>(), account, ctx.exports as Namespaces);
      return new Response(null, { status: 204 });
    }
    if (account.quotas.isUsedUp("workerRequestsPerDay")) {
      return new Response(PLATFORM_ERRORS.workerRequests, { status: 429 });
    }
    account.quotas.charge("workerRequestsPerDay", 1);
    const located = new Request(request, { cf: { colo: account.edge.dataCentre } });
    return await atEdge(env, ctx, () => worker.fetch(located, env, ctx));
  },

  scheduled(controller: ScheduledController, env: object, ctx: ExecutionContext): Promise<void> {
    return atEdge(env, ctx, () => worker.scheduled(controller, env, ctx));
  },
};

function atEdge<T>(env: object, ctx: ExecutionContext, work: () => T): T {
  const account = accountOf(env);
  const context = new Context(account, account.edge);
  return context.run(modelledExports(context, ctx.exports), work);
}

async function inject(fault: Fault, account: Account, namespaces: Namespaces): Promise<void> {
  for (const [hex, record] of [...account.objects]) {
    const namespace = namespaces[record.className ?? ""];
    if (namespace === undefined) continue;
    if (fault.kind === "deploy") {
      const stub = namespace.get(namespace.idFromString(hex), { retry: { maxRetries: 0 } });
      // Ignores the error: this call always fails, because it resets the object that it calls.
      await stub.reset().catch(() => undefined);
    } else if (record.origin?.name === fault.object) {
      record.stalledUntilMs = runtime.now() + (fault.forMs ?? account.profile.storageStallMs);
    }
  }
}
