// A client on Halo's entrypoint, as an application in the same account has it.

import { exports } from "cloudflare:workers";
import { Halo } from "../../../client/index.ts";
import type { HaloBinding } from "../../../client/wire/transport.ts";
import { idempotent, LONG_CLIENT_TIMEOUTS } from "../../support/real-time.ts";

const { HaloEntrypoint } = exports as unknown as { readonly HaloEntrypoint: HaloBinding };

export function connect(namespace: string): Halo {
  return new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: idempotent(HaloEntrypoint), namespace });
}

/** Sends `count` requests at once. Returns how many of them got each status. */
export async function statusesOf(count: number, send: () => Response | Promise<Response>) {
  const counts: Record<number, number> = {};
  for (const { status } of await Promise.all(Array.from({ length: count }, send)))
    counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}

/** Lets a test stop a task at one point. `reached` resolves when the task calls `wait`, which returns after `open`. */
export function gate() {
  const [reached, opened] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  return {
    reached: reached.promise,
    open: opened.resolve,
    wait() {
      reached.resolve();
      return opened.promise;
    },
  };
}
