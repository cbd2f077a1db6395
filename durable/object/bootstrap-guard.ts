// Checks whether the deployment's variables still describe the cluster as it was bootstrapped. Each object remembers
// the original variables, and refuses edges if they have been edited since. The refusal says what differs and what to
// do.

import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import {
  type BootstrapConfig,
  bootstrapConfigOf,
  bootstrapConfigProblem,
} from "../../routing/topology/bootstrap-config.ts";
import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import type { Refusal } from "../wire/protocol.ts";

/** How long edges wait while a new object asks the Directory. After that, the object serves them unchecked. */
const BOOTSTRAP_WAIT_MS = 1_000;

export interface BootstrapPorts {
  /** Reads the bootstrap configuration from the object's storage. Undefined in a new object. */
  readonly stored: () => BootstrapConfig | undefined;
  readonly store: (bootstrapped: BootstrapConfig) => void;
  /** Sends the variables to the Directory. Returns the first variables that the Directory was ever sent. */
  readonly bootstrap: (variables: BootstrapConfig) => Promise<BootstrapConfig>;
  readonly timers: Pick<ReplicaTimers, "after">;
  /** Whether each region is a Worker with objects of its own. */
  readonly areRegionsApart: boolean;
}

export class BootstrapGuard {
  readonly #variables: BootstrapConfig;
  readonly #ports: BootstrapPorts;
  #refusal: Refusal | undefined;
  /** The wait for the Directory's answer. Undefined: no edge needs to wait. */
  #asking: Promise<void> | undefined;

  constructor(config: ClusterConfig, ports: BootstrapPorts) {
    this.#variables = bootstrapConfigOf(config);
    this.#ports = ports;
    this.#compare(ports.stored());
  }

  /** The reply to edges if the variables were edited. Undefined if they were not, or if that is still unknown. */
  get refusal(): Refusal | undefined {
    return this.#refusal;
  }

  /**
   * Pending until the object knows whether it may serve edges. Undefined if it knows, or if the Directory did not
   * answer in time.
   */
  get asking(): Promise<void> | undefined {
    return this.#asking;
  }

  /**
   * Stores the variables with which the cluster was bootstrapped. In a new object, the variables may have been edited
   * already, so it asks the Directory, which remembers the first ones. Race: with edited variables, this object would
   * be part of a wrong shard, and writes that it acknowledged before the answer would be lost. So edges wait for the
   * answer, for at most BOOTSTRAP_WAIT_MS. Other replicas do not wait. If the Directory does not answer at all, the
   * object asks again when it next starts.
   */
  record(): void {
    const { stored, store, bootstrap, timers } = this.#ports;
    if (stored() !== undefined) return;
    const told = bootstrap(this.#variables).then((bootstrapped) => {
      store(bootstrapped);
      this.#compare(bootstrapped);
    });
    this.#asking = inTime(told, BOOTSTRAP_WAIT_MS, timers).then(() => {
      this.#asking = undefined;
    });
  }

  #compare(bootstrapped: BootstrapConfig | undefined): void {
    const reason =
      bootstrapped === undefined
        ? undefined
        : bootstrapConfigProblem(bootstrapped, this.#variables, this.#ports.areRegionsApart);
    if (reason === undefined) return;
    log.error("bootstrap_mismatch", { reason });
    this.#refusal = { status: "invalid", reason, code: "bootstrap_mismatch" };
  }
}
