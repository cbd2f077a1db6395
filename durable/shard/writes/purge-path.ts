// Purges: removes or makes stale what is in given scopes of the shard. Platform-free.

import { invariant } from "../../../common/invariant.ts";
import { PURGE_SCOPES_MAX } from "../../../common/keys/limits.ts";
import type { Mutation, Outcome } from "../../store/command.ts";
import { mutationProblem } from "../../store/mutations.ts";
import type { PurgeReply, PurgeRequest, Refusal } from "../../wire/protocol.ts";
import { type KeyAccess, STRONG } from "../access/key-access.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

const NO_MORE_PURGES: Refusal = {
  status: "full",
  reason: "this caller has as many purges as the shard remembers for one caller: try again in a minute",
  isTable: true,
};

interface PurgePathDeps
  extends Options<"shard">,
    Ports<"ownership" | "timers">,
    Services<"core" | "store" | "guard" | "leadership" | "telemetry" | "admission" | "purgeBarriers"> {
  readonly access: KeyAccess;
  readonly commits: Pick<CommitPipeline, "leadFor" | "submit">;
}

export class PurgePath {
  readonly #deps: PurgePathDeps;

  constructor(deps: PurgePathDeps) {
    this.#deps = deps;
  }

  /** Removes what is in the scopes and was written before the purge. Each scope is one mutation. */
  async purge(request: PurgeRequest): Promise<PurgeReply> {
    const { core, options, ports } = this.#deps;
    const { isSoft, scopes, owner, versionFloor, sparesKept, lift } = request;
    const mutations = scopes.map((scope, at): Mutation => {
      // The id names the shard, because a move copies idempotency records to another shard, which has its own purge to do.
      const attempt = request.attempt && { ...request.attempt, id: `${request.attempt.id} ${options.shard} ${at}` };
      const barrier = scope.kind === "locks" ? undefined : request.barrier;
      return { kind: "purge", scope, isSoft, owner, attempt, barrier, sparesKept };
    });
    if (versionFloor !== undefined) mutations.push({ kind: "raise_revision", revision: versionFloor });
    const isCountable = (mutations.length >= 1 || lift !== undefined) && scopes.length <= PURGE_SCOPES_MAX;
    const problem = isCountable
      ? mutations.map(mutationProblem).find((found) => found !== undefined)
      : `scopes: expected 1 to ${PURGE_SCOPES_MAX}`;
    const refusal = this.#deps.guard.shardRefusal(request);
    if (refusal !== undefined) return refusal;
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const deadlineMs = ports.timers.now() + request.deadlineMs;
    const lead = this.#deps.commits.leadFor(0, deadlineMs);
    const elsewhere = lead instanceof Promise ? await lead : lead;
    if (elsewhere !== undefined) return elsewhere;
    // Confirms the leadership first, because a new leader would have granted fill leases without the barrier.
    if (mutations.length === 0)
      return this.#deps.access.read({ freshness: STRONG, keys: [] }, () => this.#done(request, []));
    // Refuses a caller whose topology is outdated, in the turn in which the purge is proposed. A caller that does not
    // know of a move would purge the source but not the target, and miss the rows of a slot that has already left.
    // A move that begins after this purge comes later in the log, and finds the rows purged. A caller with a newer
    // topology knows every move that this shard does, so its purge does not depend on the Directory.
    const { ownership } = ports;
    const { shardMetadata } = this.#deps.store;
    const { slots } = shardMetadata;
    const isOutdated = request.epoch < (slots.isBootstrapped ? slots.newestMove : ownership.epoch);
    if (isOutdated) return ownership.wrongOwner();
    // Checks the space for all scopes before any is proposed, so that all of them are purged or none. Writes in flight
    // may still use up the space. A refusal here needs no log entry.
    if (!shardMetadata.hasCapacityForPurges(scopes, owner)) {
      this.#deps.admission.requestCapacity();
      return NO_MORE_PURGES;
    }
    const outcomes: Outcome[] = [];
    for (const result of await Promise.all(this.#deps.commits.submit(mutations, deadlineMs))) {
      if (result.status === "unknown") return { status: "unknown", reason: result.reason, term: core.status.term };
      if (result.status === "not_applied") return this.#deps.leadership.notApplied(result.reason);
      invariant(result.status !== "moved", "a purge has no slot that could move");
      outcomes.push(result.outcome);
    }
    this.#deps.telemetry.count("purges", scopes.length);
    return this.#done(request, outcomes);
  }

  #done({ lift }: PurgeRequest, outcomes: readonly Outcome[]): PurgeReply {
    const { access, guard, ports, purgeBarriers } = this.#deps;
    const lifted = lift && { lifted: purgeBarriers.lift(lift, access.clockAt(ports.timers.now())) };
    return { status: "ok", outcomes, from: guard.servedBy(), ...lifted };
  }
}
