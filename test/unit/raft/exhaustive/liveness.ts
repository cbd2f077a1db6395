// The liveness property: once the faults end, any healthy majority with a waiting client elects a leader and commits.

import { quorumSize } from "../../../../routing/topology/quorum.ts";
import type { Group } from "./group.ts";
import { newestWrite, Violation } from "./safety.ts";

/** How long the client waits for its write: the deadline of a request. */
const DEADLINE_MS = 5_000;
/** How long it waits before it asks the replicas again. */
const RETRY_MS = 100;

/** Throws a `Violation`. `checked`: the keys of the runs that have succeeded before. */
export function checkLiveness(group: Group, checked: Set<string>): void {
  for (const healthy of healthySets(group)) {
    const survivors = group.survivors(healthy);
    const { key } = survivors;
    if (checked.has(key)) continue;
    checked.add(key);
    try {
      commitWrite(survivors);
    } catch (error) {
      if (error instanceof Error)
        error.message += `, after the last step, with ${healthy} healthy and a client waiting`;
      throw error;
    }
  }
}

/** All replicas, and all but one if those are a majority by the membership of every replica. */
function healthySets({ views }: Group): readonly (readonly string[])[] {
  const ids = views.map(({ id }) => id);
  const isMajority = (healthy: readonly string[]) =>
    views.every(({ voters }) => voters.filter((id) => healthy.includes(id)).length >= quorumSize(voters.length));
  return [ids, ...ids.map((down) => ids.filter((id) => id !== down)).filter(isMajority)];
}

/** Runs the group without faults until it has committed a new write. */
export function commitWrite(group: Group): void {
  const deadlineMs = group.nowMs + DEADLINE_MS;
  const client = new Client(group);
  while (group.nowMs < deadlineMs) {
    client.askReplicas();
    if (runTimers(group, group.nowMs + RETRY_MS, () => client.isServed)) return;
  }
  const states = group.views.map(({ id, isLeader, redirect, term }) => {
    const state = redirect === undefined ? "knows no leader" : `redirects to ${redirect}`;
    return `${id} ${isLeader ? "leads" : state} in term ${term}`;
  });
  throw new Violation(`no progress: nothing is committed in ${DEADLINE_MS} ms (${states.join(", ")})`);
}

/** Fires the timers in order, and delivers all messages at once. Returns whether `isDone` has ended the run early. */
export function runTimers(group: Group, untilMs: number, isDone: () => boolean = () => false): boolean {
  const ids = group.views.map(({ id }) => id);
  while (!isDone()) {
    const next = group.views.reduce((first, view) => (view.deadlineMs < first.deadlineMs ? view : first));
    // A timer that is due takes a millisecond, so that a core that sets it again cannot stop the clock.
    group.advanceTo(Math.min(Math.max(next.deadlineMs, group.nowMs + 1), untilMs));
    if (group.nowMs >= untilMs) return false;
    group.turn(next.id, { kind: "timeout" });
    group.exchange(ids);
  }
  return true;
}

class Client {
  readonly #group: Group;
  readonly #ids: readonly string[];
  /** The checksums of the entries with its write. It sends the write once to each leader. */
  readonly #entries = new Map<number, number | undefined>();

  constructor(group: Group) {
    this.#group = group;
    this.#ids = group.views.map(({ id }) => id);
  }

  get isServed(): boolean {
    const { chosen } = this.#group.history;
    return this.#entries.size > 0 && [...this.#entries.values()].includes(chosen[newestWrite(chosen) - 1]?.checksum);
  }

  /** Asks each healthy replica in turn. It follows a redirect, and comes back to say that the redirect was in vain. */
  askReplicas(): void {
    for (const id of this.#ids) {
      if (this.isServed) return;
      const { isLeader, redirect } = this.#group.view(id);
      if (isLeader || redirect === undefined) this.#ask(id);
      else if (!this.#ids.includes(redirect)) this.#ask(id, true);
      else {
        this.#ask(redirect);
        if (!this.#group.view(redirect).isLeader) this.#ask(id, true);
      }
    }
  }

  #ask(id: string, hasTriedLeader = false): void {
    const group = this.#group;
    if (!group.view(id).isLeader) {
      group.turn(id, { kind: "request", hasTriedLeader });
      group.exchange(this.#ids);
    }
    const { isLeader, term, disk } = group.view(id);
    if (!isLeader || this.#entries.has(term)) return;
    group.turn(id, group.newWrite());
    const { log } = group.view(id).disk;
    if (log.length > disk.log.length) this.#entries.set(term, log.at(-1)?.checksum);
    group.exchange(this.#ids);
  }
}
