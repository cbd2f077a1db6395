// Faults that follow the write of a quiescent leader. A quorum read can prove such an entry committed by itself. The rules
// for that matter only after several faults in the right order, which faults at random times almost never produce.

import type { AppendMessage } from "../../durable/raft/message.ts";
import type { PeerMessage } from "../../durable/wire/peer-message.ts";
import type { SeededRandom } from "../support/random.ts";
import type { Instance } from "./instance.ts";
import type { World } from "./world.ts";

/**
 * `figure_8`: one leader after another dies before an entry of its own term has left it. So older entries reach a majority
 * while a rival's log is newer (Raft, figure 8). `unheard_commit`: a majority stores the entry, but its leader hears only
 * from a follower that lacks it. `lease_holder`: the same entry at a leader that is awake instead, and gets no reply
 * while its lease lasts. There a quorum read must prove nothing.
 */
export type QuiescentStrike = "figure_8" | "unheard_commit" | "lease_holder";

/** Share of the writes of quiescent leaders that are struck. */
const STRIKE_SHARE = 0.7;
/** Long enough for several elections. */
const FIGURE_8_MS = 3_000;
/** Long enough for the leader's entry to become durable. */
const FLUSH_MS = 50;
/** About as long as the others need to elect a successor. */
const DOWN_MS = [200, 600] as const;
/** Long enough for the rival to start, and to be elected. */
const RIVAL_ELECTION_MS = 1_500;
/** A leader without answers wakes its group after about 300 ms, and then asks for a lease. */
const UNHEARD_MS = 500;
/** Shorter than a lease. */
const LEASE_HOLDER_MS = 120;
const READS = 6;

export class QuiescentStrikes {
  readonly #world: World;
  readonly #kind: QuiescentStrike;
  readonly #random: SeededRandom;
  readonly #read: () => void;
  #strike: { readonly firstTo: string; endsMs: number } = { firstTo: "", endsMs: 0 };
  readonly #doomed = new WeakSet<Instance>();
  /** Leaders that have sent an entry of an earlier term. */
  readonly #sentOlder = new WeakSet<Instance>();
  /** The replica whose write began the strike, and the successor whose log has become newer than that write. */
  #first: Instance["host"] | undefined;
  #rival: Instance["host"] | undefined;

  /** `read`: starts a strong read by a new client. The others are soon all waiting for a leader. */
  constructor(world: World, kind: QuiescentStrike, read: () => void) {
    this.#world = world;
    this.#read = read;
    this.#kind = kind;
    this.#random = world.random.fork("quiescent strikes");
  }

  begin(): void {
    this.#world.onMessage = (by, message) => this.#messageLeaves(by, message);
  }

  #messageLeaves(by: Instance, message: PeerMessage): void {
    const { isStormy, loop } = this.#world;
    if (!isStormy) return;
    if (this.#kind === "lease_holder") {
      if (message.kind === "append" && !message.quiesce && hasOwnEntry(message)) this.#hideReplies(by);
      return;
    }
    if (loop.nowMs >= this.#strike.endsMs) {
      const isWrite = message.kind === "append" && message.quiesce && hasOwnEntry(message);
      if (!isWrite || !this.#random.chance(STRIKE_SHARE)) return;
      this.#world.note(by.label, "is struck", this.#kind);
      this.#first = by.host;
      this.#rival = undefined;
      this.#strike = {
        firstTo: message.to,
        endsMs: loop.nowMs + (this.#kind === "figure_8" ? FIGURE_8_MS : UNHEARD_MS),
      };
    }
    const hasEntries = message.kind === "append" && message.entries.length > 0;
    if (this.#kind === "unheard_commit") {
      if (hasEntries) this.#hideCommit(by, message.to);
    } else if (endsFigure8(by, message)) this.#kill(by);
    else if (hasEntries) this.#sentOlder.add(by);
  }

  #hideReplies({ host }: Instance): void {
    const { loop, network } = this.#world;
    // The pause lets the leader renew its lease.
    if (loop.nowMs < this.#strike.endsMs + 2 * LEASE_HOLDER_MS) return;
    this.#strike.endsMs = loop.nowMs + LEASE_HOLDER_MS;
    for (const { name } of this.#world.hostsOf(host.options.shard)) network.clog(name, host.name, this.#strike.endsMs);
    for (let reads = 0; reads < READS; reads++) loop.after(this.#random.between(0, LEASE_HOLDER_MS), this.#read);
  }

  #kill(victim: Instance): void {
    if (this.#doomed.has(victim)) return;
    this.#doomed.add(victim);
    const { loop, network } = this.#world;
    const { host } = victim;
    const awayMs = this.#random.between(...DOWN_MS);
    // A leader that has passed on an older entry may lose its own. It then answers reads, but must not be elected again.
    const isLast = this.#sentOlder.has(victim);
    for (const { name } of this.#world.hostsOf(host.options.shard))
      loop.after(isLast ? awayMs + RIVAL_ELECTION_MS : FLUSH_MS, network.cut(host.name, name, "silent"));
    // The rival stays down until the older entry has reached a majority. Otherwise it would usually spread its own first.
    const isRival = !isLast && host !== this.#first && this.#rival === undefined;
    if (isRival) this.#rival = host;
    const downMs = isRival ? this.#strike.endsMs - loop.nowMs : awayMs;
    loop.after(isLast ? 0 : FLUSH_MS, () => host.crash("its entry must not leave", victim, isLast ? 0 : downMs));
    if (host === this.#first && !isLast) loop.after(FLUSH_MS + awayMs, () => wakeFirst(host));
    if (!isLast) return;
    if (this.#rival !== undefined) this.#rival.downUntilMs = loop.nowMs + awayMs;
    this.#strike.endsMs = loop.nowMs + awayMs;
    for (let reads = 0; reads < READS; reads++) loop.after(this.#random.between(0, awayMs), this.#read);
  }

  /**
   * Holds back the replies of the first follower, and the entries for the other. Appends without entries overtake these.
   * The follower refuses them, but a refusal confirms reads and grants a lease.
   */
  #hideCommit({ host }: Instance, to: string): void {
    const { loop, network } = this.#world;
    const { endsMs, firstTo } = this.#strike;
    const { name } = this.#world.member(host.options.shard, to);
    if (to === firstTo) network.clog(name, host.name, endsMs);
    else {
      network.clog(host.name, name, endsMs);
      loop.after(0, () => network.clog(host.name, name, 0));
    }
  }
}

/** Reaches a restarted leader before any caller that suspects it. Only then does it campaign without waking the group. */
function wakeFirst(host: Instance["host"]): void {
  const instance = host.instanceFor("strike");
  instance?.enter(() => instance.replica.status({ wakes: true }));
}

function hasOwnEntry({ entries, term }: AppendMessage): boolean {
  return entries.at(-1)?.term === term;
}

/**
 * Whether the message would commit the log, or wake followers, whose entries are then no longer released. So would the
 * pre-vote of a former candidate. After a restart, that replica campaigns without waking the group.
 */
function endsFigure8({ core: { status } }: Instance, message: PeerMessage): boolean {
  if (message.kind === "append") return !message.quiesce || hasOwnEntry(message);
  return message.kind === "pre_vote" && status.vote === status.id;
}
