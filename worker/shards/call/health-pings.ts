// Health pings. A reply is proof of health, so a healthy replica gets none. Pings probe the replicas that requests have
// found to be down, so that no further request is risked on them. Only requests trigger pings, so an idle group stays
// quiescent. No request waits for a ping. Pings also start the followers of a hibernated group together with its leader.

import type { FailureKind } from "../../../routing/health/replica-health.ts";
import type { ReplicaAddress, Timers } from "../ports.ts";
import type { GroupMember } from "./group-member.ts";
import { HIBERNATE_AFTER_MS, type ShardGroup } from "./shard-group.ts";
import { classifyTransportError } from "./transport-errors.ts";

/** Time between pings to replicas whose circuit breaker is not closed. */
export const PING_UNHEALTHY_INTERVAL_MS = 1_000;
/** Several times the round trip around the world. */
export const PING_TIMEOUT_MS = 1_000;

export interface HealthPorts {
  /** Resolves when the replica has answered. */
  ping(address: ReplicaAddress): Promise<unknown>;
  /** Keeps the work going after the request that triggered it has ended. */
  background(work: Promise<unknown>): void;
}

export interface HealthPingDeps extends HealthPorts {
  readonly timers: Timers;
  now(): number;
}

interface Schedule {
  /** When the last pings ended. While pings are in flight: when they time out. */
  endedMs: number;
  /** When pings last started the followers. */
  wokenMs: number;
}

export class HealthPings {
  readonly #deps: HealthPingDeps;
  readonly #schedules = new Map<number, Schedule>();

  constructor(deps: HealthPingDeps) {
    this.#deps = deps;
  }

  /** Sends the pings that are due at a request to the group. */
  onRequest(group: ShardGroup, nowMs: number, isWrite = false): void {
    const schedule = this.#scheduleOf(group.view.shard);
    // The leader would call a follower only after its own start, so the write would wait for two starts in a row.
    const isIdle = group.mayHaveHibernated(nowMs) && nowMs >= group.busyUntilMs;
    const wakes = isWrite && isIdle && nowMs - schedule.wokenMs >= HIBERNATE_AFTER_MS;
    if (wakes) schedule.wokenMs = nowMs;
    const due = group.members.filter((member) => {
      const { health } = member;
      const mustStart = wakes && member !== group.leader && nowMs - member.heardMs >= HIBERNATE_AFTER_MS;
      // Only a ping shows that the direct route to the leader works again.
      const isForwarded = group.routeTo(member, nowMs).via !== undefined;
      if (health.state(nowMs) === "closed" && !isForwarded) return mustStart;
      return (
        health.isAllowed(nowMs) && nowMs >= Math.max(schedule.endedMs, health.failedMs) + PING_UNHEALTHY_INTERVAL_MS
      );
    });
    if (due.length === 0) return;
    schedule.endedMs = nowMs + PING_TIMEOUT_MS;
    const pings = Promise.all(due.map((member) => this.#ping(group, member, nowMs)));
    this.#deps.background(
      pings.then(() => {
        schedule.endedMs = this.#deps.now();
      }),
    );
  }

  #scheduleOf(shard: number): Schedule {
    let schedule = this.#schedules.get(shard);
    if (schedule === undefined) {
      schedule = { endedMs: Number.NEGATIVE_INFINITY, wokenMs: Number.NEGATIVE_INFINITY };
      this.#schedules.set(shard, schedule);
    }
    return schedule;
  }

  /** Resolves at the reply or the timeout. A late reply still counts for the replica's health. */
  #ping(group: ShardGroup, member: GroupMember, startedMs: number): Promise<void> {
    const { ping, timers, now } = this.#deps;
    const { promise, resolve } = Promise.withResolvers<void>();
    const fail = (kind: FailureKind) => group.onFailure(member, { kind, startedMs, isPing: true }, now());
    const release = member.health.onCall(startedMs);
    const cancelTimeout = timers.after(PING_TIMEOUT_MS, () => {
      fail("silent");
      resolve();
    });
    const mayStart = group.mayHaveHibernated(startedMs);
    const onReply = () => {
      member.route.onReached();
      member.health.onReply();
      member.health.latency.onReply(now() - startedMs, now(), mayStart);
    };
    const onError = (error: unknown) => {
      // The platform sheds a ping if the object is busy, which is no sign that the object is down.
      const { kind } = classifyTransportError(error);
      if (kind === "overloaded" || kind === "limit") return;
      if (member.route.via(now()) !== undefined || !member.health.excuseError()) fail("refused");
    };
    void ping(member.address).then(onReply, onError).then(resolve);
    return promise.then(() => {
      cancelTimeout();
      release();
    });
  }
}
