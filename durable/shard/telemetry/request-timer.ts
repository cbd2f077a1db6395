// Times the requests of a replica, and keeps the slow ones in its slow log.

import { parseKey } from "../../../common/keys/keyspace.ts";
import type { SlowEntry } from "../../../common/telemetry/slow-log.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { ReplicaTelemetry } from "./replica-telemetry.ts";

interface TimedRequest {
  readonly operation: string;
  readonly level: string | null;
  /** The stored key, or null if the request has no single key. */
  readonly key: string | null;
}

type RequestTimerDeps = Options<"name" | "settings" | "shard"> &
  Ports<"timers"> & { readonly telemetry: ReplicaTelemetry };

export class RequestTimer {
  readonly #deps: RequestTimerDeps;

  constructor(deps: RequestTimerDeps) {
    this.#deps = deps;
  }

  /** Returns `reply`, and notes the request in the slow log if the reply takes too long. */
  timed<Reply extends { readonly status: string }>(request: TimedRequest, reply: Promise<Reply>): Promise<Reply> {
    const { options, ports, telemetry } = this.#deps;
    if (options.settings?.HALO_SLOW_MS === undefined) return reply;
    const startedAt = ports.timers.now();
    return reply.then((settled) => {
      const atMs = ports.timers.now();
      const ms = atMs - startedAt;
      if (telemetry.slowLog.isSlow(ms)) {
        const { operation, level, key } = request;
        const { name: replica, shard } = options;
        telemetry.slowLog.note({
          atMs,
          ms,
          operation,
          ...clientKey(key),
          shard,
          replica,
          level,
          status: settled.status,
        });
      }
      return settled;
    });
  }
}

/** Namespace and key as clients know them. Both are null for parts of values. */
function clientKey(storedKey: string | null): Pick<SlowEntry, "namespace" | "key"> {
  const name = storedKey === null ? undefined : parseKey(storedKey);
  return { namespace: name?.namespace ?? null, key: name?.key ?? null };
}
