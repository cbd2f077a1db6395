// Tries a strong read as a quorum read (call/quorum-read.ts), before the ordinary call to the leader.

import { flowOfBatch } from "../../../durable/wire/hot-flow.ts";
import type { QuorumReadRequest } from "../../../durable/wire/quorum-read.ts";
import type { CallContext } from "../call/call-plan.ts";
import { learnQueue } from "../call/learn-from-reply.ts";
import { type QuorumOk, QuorumRead, type ReleaseFillLease } from "../call/quorum-read.ts";
import type { ShardGroup } from "../call/shard-group.ts";
import { REPLY_VALUE_BYTES_MAX, type ShardCallOptions } from "../operations.ts";
import type { ReplicaPort } from "../ports.ts";
import { header } from "./request-header.ts";

/** Values up to this size come from every replica, so that any majority is enough. Larger ones come from one. */
export const SMALL_VALUE_BYTES_MAX = 16 * 1024;

export interface StrongRead {
  readonly options: Pick<ShardCallOptions, "level" | "urgency">;
  readonly query: Pick<QuorumReadRequest, "keys" | "maxStaleMs" | "omitValue" | "omitValueOfVersions"> &
    Partial<Pick<QuorumReadRequest, "counts" | "valueBytesMax" | "fill">>;
  /** Required if the query has a `fill`. */
  readonly release?: ReleaseFillLease | undefined;
  /** The shard to ask. Absent: the owner of the first key, and its next owner if the key has moved. */
  readonly shard?: number | undefined;
}

interface QuorumFirstDeps {
  readonly context: CallContext;
  readonly port: ReplicaPort;
}

export class QuorumFirst {
  readonly #deps: QuorumFirstDeps;

  constructor(deps: QuorumFirstDeps) {
    this.#deps = deps;
  }

  /**
   * `accept` converts the result of a quorum read. `fallBack` makes the ordinary call, in a
   * context with the rest of the deadline. Weaker reads go there at once.
   */
  read<Result>(
    read: StrongRead,
    accept: (reply: QuorumOk) => Result,
    fallBack: (context: CallContext) => Promise<Result>,
  ): Promise<Result> {
    const { context, port } = this.#deps;
    if (read.options.level !== "strong" || port.quorumRead === undefined) return fallBack(context);
    const group = this.#groupOf(read);
    const startedMs = context.now();
    if (group === undefined || startedMs < group.askLeaderUntilMs) return fallBack(context);
    // Commits wait in the followers' queues, so quorum reads would keep an overloaded shard from splitting.
    if (group.members.some(({ window }) => window.isCongested(startedMs))) return fallBack(context);
    // Only calls to the leader are throttled. A key that was merely popular must not cost an idle group an election.
    const window = context.throttle.windowOf(flowOfBatch("strong", read.query.keys));
    if (window !== undefined && (window.isLimited || group.isAwake(startedMs))) return fallBack(context);
    return this.#fromOwner(read, group).then((reply) => {
      const deadlineMs = context.times.deadlineMs - Math.max(0, context.now() - startedMs);
      return reply !== undefined ? accept(reply) : fallBack({ ...context, times: { ...context.times, deadlineMs } });
    });
  }

  async #fromOwner(read: StrongRead, group: ShardGroup): Promise<QuorumOk | undefined> {
    const reply = await this.#fromGroup(read, group);
    // An isolate may start with a guess, so its first read often meets former replicas or owners.
    const next = reply === undefined && read.shard === undefined ? this.#groupOf(read) : undefined;
    // An isolate that has learned its region meanwhile has a new group of the same replicas, which would prove no more.
    return next === undefined || next.view === group.view ? reply : this.#fromGroup(read, next);
  }

  async #fromGroup({ options, query, release }: StrongRead, group: ShardGroup): Promise<QuorumOk | undefined> {
    const { context, port } = this.#deps;
    const { counts = "all", valueBytesMax = REPLY_VALUE_BYTES_MAX } = query;
    const send = port.quorumRead?.bind(port);
    if (send === undefined) return undefined;
    return await QuorumRead.run(
      context,
      group,
      async (address, isPrimary) => {
        const [member, startedMs] = [group.memberNamed(address.name), context.now()];
        const reply = await send(address, {
          ...header(address, { epoch: group.epoch }, options),
          ...query,
          counts: isPrimary ? counts : undefined,
          valueBytesMax: isPrimary ? valueBytesMax : Math.min(valueBytesMax, SMALL_VALUE_BYTES_MAX),
        });
        if (member !== undefined)
          learnQueue(context, { group, member, startedMs }, flowOfBatch("strong", query.keys), reply);
        return reply;
      },
      release,
    );
  }

  #groupOf({ query, shard }: StrongRead): ShardGroup | undefined {
    const { context } = this.#deps;
    return shard === undefined ? context.groupOf(query.keys[0]?.slot ?? 0) : context.groupOfShard(shard);
  }
}
