// Namespaces and stubs whose calls take as long as in production, and fail where they fail there.

import { JURISDICTIONS, type Jurisdiction, regionsIn } from "../../../routing/regions/jurisdiction.ts";
import { PLATFORM_ERRORS } from "../profiles.ts";
import type { Place } from "./account.ts";
import type { Context } from "./context.ts";
import { sleep } from "./runtime.ts";

const CLASS_NAMES = ["HaloReplica", "HaloDirectory"] as const;

/** The methods of the classes that workerd runs (object.ts). */
export interface HostRpc extends Rpc.DurableObjectBranded {
  /** Calls a method of Halo's object, and returns its reply once the output gate is open. */
  deliver(depth: number, method: string, args: unknown[]): Promise<unknown>;
  reset(): void;
}

export type Namespaces = Readonly<Record<string, DurableObjectNamespace<HostRpc>>>;

/** Returns the Worker's exports as the code in `context` sees them. */
export function modelledExports(context: Context, real: object): object {
  const modelled = Object.entries(real as Namespaces).map(([name, exported]) => {
    const isNamespace = CLASS_NAMES.some((className) => className === name);
    return [name, isNamespace ? modelledNamespace(context, name, exported) : exported];
  });
  return Object.fromEntries(modelled);
}

/**
 * Returns the jurisdiction and the name that Halo sees in an id. workerd has no jurisdictions, so the model adds a
 * prefix such as `eu/` to the real name. The same name then means a different object in each jurisdiction.
 */
export function modelledId(real: DurableObjectId): Pick<DurableObjectId, "name" | "jurisdiction"> {
  const jurisdiction = JURISDICTIONS.find((known) => real.name?.startsWith(`${known}/`));
  return { jurisdiction, name: jurisdiction === undefined ? real.name : real.name?.slice(jurisdiction.length + 1) };
}

export function modelledNamespace(
  context: Context,
  className: string,
  real: DurableObjectNamespace<HostRpc>,
  restrictedTo?: Jurisdiction,
): object {
  const idFromName = (name: string) => real.idFromName(restrictedTo === undefined ? name : `${restrictedTo}/${name}`);
  const get = (id: DurableObjectId, options?: DurableObjectNamespaceGetDurableObjectOptions) => {
    const hint = options?.locationHint;
    const regions = regionsIn(restrictedTo);
    const region = regions.find((inside) => inside === (hint ?? context.place.region)) ?? regions[0];
    const record = context.account.object(id, region);
    const { name = "", jurisdiction } = modelledId(id);
    record.className = className;
    record.origin ??= { name, jurisdiction, hint };
    return modelledStub(context, record.place, real.get(id, options));
  };
  return {
    get,
    idFromName,
    getByName: (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions) =>
      get(idFromName(name), options),
    jurisdiction: (jurisdiction: Jurisdiction) => modelledNamespace(context, className, real, jurisdiction),
  };
}

function modelledStub(context: Context, to: Place, real: DurableObjectStub<HostRpc>): object {
  const { account } = context;
  const depth = context.depth.current + 1;
  /** Resolves when the previous call has arrived. Each call waits for it, so that a stub's calls arrive in order. */
  let lastArrival: Promise<unknown> = Promise.resolve();

  async function call(method: string, args: unknown[]): Promise<unknown> {
    if (depth > (account.profile.callDepthMax ?? depth)) throw new Error(PLATFORM_ERRORS.callDepth);
    if (account.quotas.isUsedUp("objectRequestsPerDay")) throw new Error(PLATFORM_ERRORS.objectRequests);
    if (account.quotas.isUsedUp("objectGbSecondsPerDay")) throw new Error(PLATFORM_ERRORS.duration);
    // Like the real runtime, copies the arguments and notes the pending writes now, however long the call then waits.
    const [sent, confirmed] = [structuredClone(args), context.passGate()];
    return await context.openCalls.run(async () => {
      const roundTripMs = account.roundTripMs(context.place, to);
      const outboundMs = Math.floor(roundTripMs / 2);
      lastArrival = Promise.all([lastArrival, confirmed.then(() => sleep(outboundMs))]).then(() => undefined);
      await lastArrival;
      try {
        return await real.deliver(depth, method, sent);
      } finally {
        await sleep(roundTripMs - outboundMs);
        context.beginEvent();
      }
    });
  }

  // A stub with a method `then` would be taken for a promise.
  const methodOf = (name: string | symbol) =>
    typeof name === "string" && name !== "then" ? (...args: unknown[]) => call(name, args) : undefined;
  return new Proxy({}, { get: (_, name) => methodOf(name) });
}
