// Invariant: an object votes, acknowledges and serves only by a topology that the Directory has published. The object's
// variables may have been edited since the cluster began. If it relied on them, two new followers could form an empty
// majority, or a shard could serve slots that another shard owns. So a new object first gets a published topology, and
// stores it. An object that has stored a topology never waits again. Platform-free.

import { ExpectedError } from "../../common/expected-error.ts";
import { isQuotaError } from "../../common/plan-limits.ts";
import { isExpected } from "../../common/telemetry/error-details.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { isAccountFull, limitOf } from "../persistence/port/storage-limit.ts";
import type { Ownership } from "../shard/host/ownership.ts";

/** A new object has found no published topology. The call has had no effect. */
export class NoTopologyError extends ExpectedError {}

interface GatePorts {
  readonly ownership: Ownership;
  /** Asks the Directory or other replicas, starting with those of the named object's shard. Rejects if none answers. */
  readonly find: (name: string) => Promise<Topology>;
  readonly store: (topology: Topology) => void;
}

export class TopologyGate {
  readonly #ports: GatePorts;
  #finding: Promise<void> | undefined;

  constructor(ports: GatePorts) {
    this.#ports = ports;
  }

  get isOpen(): boolean {
    return this.#ports.ownership.view.guess === undefined;
  }

  /** Resolves once the object has stored a published topology. Rejects with NoTopologyError, or at a storage limit. */
  async pass(name: string): Promise<void> {
    if (this.isOpen) return;
    this.#finding ??= this.#find(name).finally(() => {
      this.#finding = undefined;
    });
    await this.#finding;
  }

  async #find(name: string): Promise<void> {
    const { ownership, find, store } = this.#ports;
    const topology = await find(name).catch((error: unknown) => {
      throw explained(error);
    });
    // Installs the topology only if it is newer, because a refresh may have installed another one in the meantime.
    if (ownership.view.isReplacedBy(topology.epoch)) {
      store(topology);
      ownership.install(topology);
    }
    if (!this.isOpen) throw new NoTopologyError("the Directory has a topology of an earlier incarnation");
  }
}

/**
 * Turns a failed search into a NoTopologyError. The error of a quota or of a full account is returned unchanged,
 * because that limit applies to this object too.
 */
function explained(error: unknown): unknown {
  const { message = "" } = (error ?? {}) as Partial<Error>;
  if (limitOf(error) === "quota" || isQuotaError(message) || isAccountFull(error)) return error;
  const cause = isExpected(error) ? `: ${message}` : "";
  return new NoTopologyError(`a new replica cannot start without the topology from the Directory${cause}`);
}
