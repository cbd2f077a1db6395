// A quorum read may show entries that no replica has applied. Its edge thereby claims that they are committed. This
// checker adds them to the committed log, so that all other checkers hold the replicas to that claim: every later leader
// must have the entries, and no replica may apply others. It also checks that no leader reads without them.

import type { LogEntry } from "../../../durable/raft/log/entry.ts";
import type { ServedBy } from "../../../durable/wire/protocol.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Instance } from "../instance.ts";
import type { ReplicaHost } from "../replica-host.ts";
import type { GroundTruth } from "./ground-truth.ts";
import type { Report } from "./report.ts";

export class QuorumReadChecker {
  readonly #report: Report;
  /** The unapplied entries of logs that have answered, with their number of voters, by shard and last position. */
  readonly #tails = new Map<string, { readonly tail: readonly LogEntry[]; readonly voters: number }>();
  /** By shard: the highest index that a read has shown before any replica applied it. */
  readonly #proven = new Map<number, number>();

  constructor(report: Report) {
    this.#report = report;
  }

  answered({ core, host }: Instance): void {
    const { appliedIndex, lastIndex, lastTerm } = core.status;
    const name = `${host.options.shard} ${lastTerm} ${lastIndex}`;
    if (appliedIndex === lastIndex || this.#tails.has(name)) return;
    const tail: LogEntry[] = [];
    for (let index = appliedIndex + 1; index <= lastIndex; index++) tail.push(...(core.entries(index, index, 0) ?? []));
    this.#tails.set(name, { tail, voters: core.status.membership.voters.length });
  }

  /** An edge has returned a strong read of this position. Returns whether no replica had applied it. */
  shown({ shard, term, index }: ServedBy, truth: GroundTruth, hosts: readonly ReplicaHost[]): boolean {
    const { tail = [], voters = 0 } = this.#tails.get(`${shard} ${term} ${index}`) ?? {};
    const [known, last] = [truth.at(index)?.entry, tail.at(-1)];
    if (known !== undefined && last !== undefined && known.term !== last.term) {
      this.#report(`a read shows entry ${index} of term ${last.term}, but that of term ${known.term} is committed`);
    }
    if (known !== undefined || last === undefined) return false;
    const holders = hosts.filter((host) => host.hasRotted || host.isDestroyed || host.disk.holds(index, last.term));
    if (holders.length < quorumSize(voters)) this.#report(`a read shows entry ${index}, which a minority has stored`);
    // Every leader of a later term has a committed entry, so a log of such a term that lacks it can still replace it.
    const isNewer = ({ disk }: ReplicaHost) => (disk.term(disk.lastIndex) ?? 0) > last.term;
    const rival = hosts.find((host) => !holders.includes(host) && isNewer(host));
    if (rival !== undefined) this.#report(`a read shows entry ${index}, which the newer log of ${rival.name} lacks`);
    for (const entry of tail) if (entry.index === truth.lastIndex + 1) truth.append(entry, term);
    this.#proven.set(shard, index);
    return true;
  }

  /** A leader's strong read covers the whole committed log. `committed`: the end of that log when the read arrived. */
  leaderAnswered({ index, replica }: ServedBy, committed: number): void {
    if (index < committed)
      this.#report(`leader ${replica} answers a strong read at ${index}, before entry ${committed}`);
  }

  leads({ core, host, label }: Instance, nowMs: number): void {
    const proven = this.#proven.get(host.options.shard) ?? 0;
    if (core.status.commitIndex >= proven || core.leaderStatus(host.clock.at(nowMs))?.leaseHeld !== true) return;
    this.#report(`${label} holds a lease at ${core.status.commitIndex}, although a read has shown entry ${proven}`);
  }
}
