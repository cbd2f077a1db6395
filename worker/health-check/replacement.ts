// Publishes the replacements of one health check, for failed-replicas.ts and placement.ts. A replacement is validated
// like an operator's `replace_replica`, and the shard's log removes the old voter only after its successor votes
// (durable/raft/membership-plan.ts). Platform-free.

import type { Decision } from "../../durable/wire/decision-log.ts";
import type { HealthView } from "../../durable/wire/health-protocol.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import type { PlacementSearchPorts } from "../../durable/wire/stubs/placement-search.ts";
import type { ChangeConditions } from "../../durable/wire/stubs/topology-changes.ts";
import type { Region } from "../../routing/regions/region.ts";
import type { Located } from "../../routing/topology/data-centres.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { ShardView } from "../../routing/topology/topology-view.ts";
import type { ExaminationPorts } from "./examination.ts";

/** A health check begins no replacement after this long, so that it ends before the next one. */
export const REPLACING_MS_MAX = 300_000;
/** Each completed slot move is a new epoch, so a replacement during a resize may need several attempts. */
const PUBLISH_ATTEMPTS_MAX = 3;

/** A replica that gets a new object. */
export interface Replacement {
  readonly shard: number;
  readonly replica: number;
  /** Region of the new object. */
  readonly region: Region;
  /** The generation of the chosen candidate. Absent: an object that does not exist yet. */
  readonly candidate?: number | undefined;
}

export interface ReplacementPorts extends ExaminationPorts, PlacementSearchPorts {
  topology(): Promise<Topology>;
  /** What the Directory has stored, including the result of the previous health check. */
  health(): Promise<HealthView>;
  /** Publishes a replacement. Returns its epoch, `conflict` if `epoch` is outdated, or undefined if it was refused. */
  replace(
    replacement: Replacement,
    epoch: number,
    conditions: ChangeConditions,
  ): Promise<number | "conflict" | undefined>;
  /** Adds a decision to the Directory's log. Never rejects. */
  noteDecision(decision: Decision): Promise<void>;
  sleep(ms: number): Promise<void>;
}

export class Replacer {
  /** Names of the replicas that this health check has replaced. */
  readonly replaced: string[] = [];
  readonly #ports: ReplacementPorts;
  readonly #endsAt: number;

  constructor(ports: ReplacementPorts, startedAt: number) {
    this.#ports = ports;
    this.#endsAt = startedAt + REPLACING_MS_MAX;
  }

  /**
   * Returns the new epoch, or undefined if nothing was replaced. Rejects if the Directory does not answer. `shard`: the
   * shard as it was when the decision was made.
   */
  async replace(
    shard: Pick<ShardView, "replicas" | "since">,
    replacement: Replacement,
    decision: Decision,
    conditions: ChangeConditions = {},
  ): Promise<number | undefined> {
    const ports = this.#ports;
    for (let attempt = 0; attempt < PUBLISH_ATTEMPTS_MAX && ports.now() < this.#endsAt; attempt++) {
      // Reads the current state before each attempt. Since the examination, an operator may have paused the cluster,
      // and an operator or an overlapping health check may have changed this shard's replicas. Changes of other shards
      // do not matter.
      const [{ epoch, shards }, { pausedUntilMs }] = await Promise.all([ports.topology(), ports.health()]);
      const listed = shards.find((placement) => placement.shard === replacement.shard);
      if (pausedUntilMs !== undefined || listed === undefined || (listed.since ?? 0) !== (shard.since ?? 0)) break;
      const published = await ports.replace(replacement, epoch, conditions);
      if (published === "conflict") continue;
      if (published === undefined) break;
      this.replaced.push(
        ...shard.replicas.flatMap(({ replica, name }) => (replica === replacement.replica ? name : [])),
      );
      await ports.noteDecision(decision);
      return published;
    }
    return undefined;
  }
}

/** Returns where a replica runs, or undefined if it has not answered or does not know. */
export function siteOf(status: Pick<ReplicaStatus, "colo" | "isolate"> | undefined): Located | undefined {
  return status?.colo === undefined ? undefined : { dataCentre: status.colo, isolate: status.isolate };
}
