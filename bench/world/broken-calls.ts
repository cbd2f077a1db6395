// Faults of calls between simulated machines. A broken call never reaches its object.

import type { ReplicaHost } from "../../test/simulation/replica-host.ts";
import type { Caller, CallOptions } from "../../test/simulation/rpc.ts";
import type { World } from "../../test/simulation/world.ts";
import { PLATFORM_ERRORS } from "../../tools/platform/profiles.ts";

/** `lost` and `overloaded` fail after a round trip. `hung` fails when the runtime closes the silent connection. */
export type Breakage = "lost" | "overloaded" | "hung";

/** For the next `forMs`, breaks each call to an object for which `isBroken` returns true. */
export function breakCalls(
  { loop, platform, rpc }: World,
  breakage: Breakage,
  forMs: number,
  isBroken: (from: string, to: string) => boolean,
): void {
  const untilMs = loop.nowMs + forMs;
  const call = rpc.call.bind(rpc);
  rpc.call = <T>(caller: Caller, to: ReplicaHost, options: CallOptions<T>) => {
    if (loop.nowMs >= untilMs || !isBroken(caller.name, to.name)) return call(caller, to, options);
    return new Promise<T>((_, reject) => {
      const fail = () => caller.isAlive && caller.enter(() => reject(errorOf(breakage)));
      caller.whenGateOpens(() => {
        if (breakage === "hung") rpc.hang(fail);
        else loop.after(2 * platform.messageMs(caller.name, to.name), fail);
      });
    });
  };
}

function errorOf(breakage: Breakage): Error {
  return breakage === "overloaded"
    ? Object.assign(new Error("Durable Object is overloaded. Too many requests queued."), { overloaded: true })
    : Object.assign(new Error(PLATFORM_ERRORS.connectionLost), { retryable: true });
}
