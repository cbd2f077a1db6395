// Pings replicas. Requests already show whether the replicas that serve them are up. Pings cover the other replicas, and
// replicas that are down, so that no request is risked on them. Only requests trigger pings, so an idle group stays
// quiescent. No request waits for a ping.

import type { ReplicaAddress, ReplicaPort, Timers } from "../ports.ts";
import type { GroupMember } from "./group-member.ts";
import { PING_EVERY_MS, PING_REQUESTS_MIN, PING_SUSPECTED_MS, type ShardGroup } from "./shard-group.ts";
import { classifyTransportError } from "./transport-errors.ts";

/** The longest wait for a ping: several times the round trip around the world. */
export const PING_DEADLINE_MS = 1_000;

export interface HealthPorts {
  /** Resolves when the replica has answered. */
  ping(address: ReplicaAddress): Promise<unknown>;
  /** Keeps the work going after the request that triggered it has ended. */
  background(work: Promise<unknown>): void;
}

export interface HealthWatchOptions {
  readonly ports: HealthPorts;
  readonly port: Pick<ReplicaPort, "suspect">;
  readonly timers: Timers;
  now(): number;
  random(): number;
}

export class HealthWatch {
  readonly #options: HealthWatchOptions;

  constructor(options: HealthWatchOptions) {
    this.#options = options;
  }

  /** Pings replicas of the group. Call this when a request finds that the group's pings are due. */
  pingDue(group: ShardGroup, nowMs: number): void {
    const isFirst = group.pingDueMs === Number.NEGATIVE_INFINITY;
    group.pingDueMs = nowMs + PING_EVERY_MS;
    if (isFirst) {
      // A random delay keeps isolates that start together from pinging together.
      group.pingDueMs = group.pingAllDueMs = nowMs + PING_EVERY_MS * (0.5 + this.#options.random() / 2);
      return;
    }
    const isAllDue = nowMs >= group.pingAllDueMs && group.requestsSincePing >= PING_REQUESTS_MIN;
    if (isAllDue) {
      group.pingAllDueMs = nowMs + PING_EVERY_MS;
      group.requestsSincePing = 0;
    }
    const pinged = group.members.filter((member) =>
      group.isSuspected(member, nowMs) ? member.breaker.isAllowed(nowMs) : isAllDue,
    );
    const pings = pinged.map((member) => this.#ping(group, member, nowMs));
    this.#options.ports.background(Promise.all(pings).then(() => this.#settle(group)));
  }

  #ping(group: ShardGroup, member: GroupMember, startedMs: number): Promise<void> {
    const { ports, port, timers, now } = this.#options;
    member.breaker.onAttempt(startedMs);
    return new Promise((resolve) => {
      const fail = (kind: "refused" | "silent"): void => {
        group.onNoAnswer(member, { kind, startedMs }, now(), port);
        resolve();
      };
      const cancel = timers.after(PING_DEADLINE_MS, () => fail("silent"));
      ports.ping(member.address).then(
        () => {
          cancel();
          member.breaker.onSuccess(now() - startedMs);
          resolve();
        },
        (error) => {
          cancel();
          // The platform sheds a ping if the object is busy. So the object is alive.
          if (classifyTransportError(error).kind === "overloaded") resolve();
          else fail("refused");
        },
      );
    });
  }

  #settle(group: ShardGroup): void {
    const nowMs = this.#options.now();
    const isWatched = group.members.some((member) => group.isSuspected(member, nowMs));
    group.pingDueMs = nowMs + (isWatched ? PING_SUSPECTED_MS : PING_EVERY_MS);
  }
}
