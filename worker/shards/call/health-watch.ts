// Finds out which replicas answer, and reports the result to the Directory. Requests already show whether the replicas
// that serve them are up. Pings cover the other replicas, and replicas that are down, so that no request is risked on
// them. Only requests trigger pings, so a group without clients stays asleep. No request waits for a ping or a report.

import { type HealthReport, REPORT_REPLICAS_MAX } from "../../../durable/wire/health-protocol.ts";
import type { Region } from "../../../routing/regions/region.ts";
import type { ReplicaAddress, ReplicaPort, Timers } from "../ports.ts";
import type { GroupMember } from "./group-member.ts";
import { PING_EVERY_MS, PING_REQUESTS_MIN, PING_SUSPECTED_MS, type ShardGroup } from "./shard-group.ts";
import { classifyTransportError } from "./transport-errors.ts";

/** The longest wait for a ping: several times the round trip around the world. */
export const PING_DEADLINE_MS = 1_000;
/** The shortest time between two reports of changes. All changes within this time share one report. */
export const REPORT_INTERVAL_MS = 2_000;
/** The time between two reports of an unchanged state. The Directory forgets a state after three times as long. */
export const REPORT_REPEAT_MS = 20_000;

export interface HealthPorts {
  /** Resolves when the replica has answered. */
  ping(address: ReplicaAddress): Promise<unknown>;
  /** Sends a report to the Directory. A lost report does no harm, because a later one repeats its content. */
  report(report: HealthReport): Promise<unknown>;
  /** Keeps the work going after the request that triggered it has ended. */
  background(work: Promise<unknown>): void;
  /** The region of this isolate. */
  readonly region: Region;
}

export interface HealthWatchOptions {
  readonly ports: HealthPorts;
  readonly port: Pick<ReplicaPort, "suspect">;
  readonly timers: Timers;
  readonly groups: () => Iterable<ShardGroup>;
  now(): number;
  random(): number;
}

export class HealthWatch {
  readonly #options: HealthWatchOptions;
  #reporter: string | undefined;
  /** Whether a state has changed since the last report. */
  #hasUnreported = false;
  /** Whether the last report named at least one replica. */
  #hasSuspected = false;
  #lastReportMs = Number.NEGATIVE_INFINITY;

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
        member.health.onPing(false);
        group.onNoAnswer(member, { kind, startedMs }, now(), port);
        resolve();
      };
      const cancel = timers.after(PING_DEADLINE_MS, () => fail("silent"));
      ports.ping(member.address).then(
        () => {
          cancel();
          member.health.onPing(true);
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
    for (const member of group.members) {
      const isAnswering = member.breaker.state(nowMs) === "closed";
      if (member.health.observe(isAnswering, nowMs)) this.#hasUnreported = true;
    }
    this.#maybeReport(nowMs);
    const isWatched = this.#hasUnreported || group.members.some((member) => group.isSuspected(member, nowMs));
    group.pingDueMs = nowMs + (isWatched ? PING_SUSPECTED_MS : PING_EVERY_MS);
  }

  #maybeReport(nowMs: number): void {
    const { groups, ports, random } = this.#options;
    const sinceMs = nowMs - this.#lastReportMs;
    const isDue = this.#hasUnreported
      ? sinceMs >= REPORT_INTERVAL_MS
      : this.#hasSuspected && sinceMs >= REPORT_REPEAT_MS;
    if (!isDue) return;
    const replicas: HealthReport["replicas"] = [];
    for (const { members } of groups()) {
      for (const { address, health } of members) {
        const { state, suspectedSinceMs } = health;
        if (state === "alive" || replicas.length === REPORT_REPLICAS_MAX) continue;
        replicas.push({ name: address.name, state, forMs: nowMs - suspectedSinceMs });
      }
    }
    this.#reporter ??= Math.floor(random() * 2 ** 52).toString(36);
    this.#lastReportMs = nowMs;
    this.#hasUnreported = false;
    this.#hasSuspected = replicas.length > 0;
    ports.background(ports.report({ reporter: this.#reporter, region: ports.region, replicas }).catch(() => undefined));
  }
}
