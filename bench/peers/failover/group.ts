// What the failover benchmark needs from a replicated store.

import type { LoadTarget } from "../../../tools/load/workload.ts";
import type { Service } from "../../harness/system.ts";
import type { Dialect } from "../../mixes/dialect.ts";

export const FAULTS = ["kill", "freeze"] as const;
export type Fault = (typeof FAULTS)[number];

/** Three replicas, each in its own process, that hold the data set. */
export interface Group extends Service {
  readonly dialect: Dialect;
  /** Waits until the group has a leader. */
  leader(): Promise<Leader>;
}

export interface Leader {
  /** The server through which a request reaches the leader with the fewest hops. */
  readonly target: LoadTarget;
  /** The servers that take requests, and that `strike` leaves running. */
  readonly survivors: readonly LoadTarget[];
  strike(fault: Fault): Promise<void>;
  /** Ends the fault, and waits until this replica has caught up. */
  recover(fault: Fault): Promise<void>;
}
