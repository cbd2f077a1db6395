// One client at the edge of its region.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { DEFAULT_BALANCE_POLICY } from "../../routing/balancing/balance-policy.ts";
import { slotOf } from "../../routing/slots.ts";
import type { Edge } from "../../test/simulation/edge.ts";

interface KindOfRequest {
  readonly title: string;
  /** The level and bound of a read. A kind without them is a write. */
  readonly read?: { readonly level: ConsistencyLevel; readonly boundMs?: number };
}

/** The measured requests, by their name in the JSON. */
export const KINDS = {
  strong_get: { title: "strong GET", read: { level: "strong" } },
  bounded_get: { title: "bounded=1000 GET", read: { level: "bounded", boundMs: 1_000 } },
  eventual_get: { title: "eventual GET", read: { level: "eventual" } },
  put: { title: "PUT" },
} as const satisfies Record<string, KindOfRequest>;
export type Kind = keyof typeof KINDS;
export const ALL_KINDS = Object.keys(KINDS) as Kind[];
export const READS = ALL_KINDS.filter((kind) => "read" in KINDS[kind]);

export class User {
  readonly #edge: Edge;
  readonly #name: string;
  #writes = 0;

  /** `name`: unique among the users of a cluster. */
  constructor(edge: Edge, name: string) {
    this.#edge = edge;
    this.#name = name;
  }

  /** Sends one request. Resolves with the status of the reply, which is "ok" if the request has succeeded. */
  async ask(kind: Kind, key: string): Promise<string> {
    const { read }: KindOfRequest = KINDS[kind];
    const reply = await (read === undefined ? this.#write(key) : this.#read(read, key));
    return reply.status;
  }

  #read(read: NonNullable<KindOfRequest["read"]>, key: string) {
    return this.#edge.client.read({ ...read, key, slot: slotOf(key), balance: DEFAULT_BALANCE_POLICY });
  }

  /** Writes a unique value, because the simulator's checkers tell writes apart by their values. */
  #write(key: string) {
    const value = new TextEncoder().encode(`${this.#name} ${++this.#writes}`);
    const put = { kind: "put", slot: slotOf(key), key, value, contentType: "text/plain" } as const;
    return this.#edge.client.write(put, { balance: DEFAULT_BALANCE_POLICY });
  }
}
