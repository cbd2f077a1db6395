// The requests that read and write a key in each system. The baselines and the HTTP front of redis serve the same paths
// as Halo.

import type { HttpReply } from "../../tools/load/http-reply.ts";
import type { LoadRequest, Workload } from "../../tools/load/workload.ts";
import { CONSTANT_TEXT } from "../data-set.ts";
import type { MixSpec } from "./catalogue.ts";

export interface Dialect {
  read(key: string, level: MixSpec["level"]): LoadRequest;
  write(key: string, text: string): LoadRequest;
  /** Statuses that acknowledge a write. */
  readonly written: readonly number[];
  /** The value in a reply with status 200. */
  textOf(reply: HttpReply): string;
  /** Whether the system has Halo's batch API. If so, the keys are loaded and read back in batches. */
  readonly hasBatches?: boolean;
}

export const pathOf = (key: string): string => `/v1/kv/${key}`;

export const KEY_PATHS: Dialect = {
  read: (key) => ({ method: "GET", path: pathOf(key) }),
  write: (key, body) => ({ method: "PUT", path: pathOf(key), body }),
  written: [201, 204],
  textOf: (reply) => reply.body.toString("latin1"),
};

/**
 * The headers of each level. `eventual` names a balance policy, because such a read is never served locally. So both
 * levels measure a replica.
 */
const LEVELS = {
  strong: { "Halo-Consistency": "strong" },
  eventual: { "Halo-Consistency": "eventual", "Halo-Balance": "nearest" },
};

export const HALO: Dialect = {
  ...KEY_PATHS,
  read: (key, level) => ({ method: "GET", path: pathOf(key), headers: LEVELS[level] }),
  hasBatches: true,
};

export function unexpected(reply: HttpReply): string {
  return `status ${reply.status}: ${reply.text().slice(0, 120)}`;
}

/** Returns a workload of reads, for systems that return a constant. */
export function constantGets(): Workload {
  const request: LoadRequest = { method: "GET", path: pathOf("constant") };
  return {
    next: () => request,
    check: (_request, reply) => {
      if (reply.status !== 200) return unexpected(reply);
      return reply.body.toString("latin1") === CONSTANT_TEXT ? undefined : "not the constant";
    },
  };
}
