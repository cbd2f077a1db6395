// Faults between two steps of a transaction. A transaction takes milliseconds, so faults at random times would seldom
// meet one. These follow a message instead: a client's transaction, a call between two shards, or the reply to either.

import { INTENT_TIMEOUT_MS } from "../../../common/keys/limits.ts";
import type { CutMode } from "../../support/network.ts";
import type { SeededRandom } from "../../support/random.ts";
import type { Edge } from "../edge.ts";
import type { ReplicaHost } from "../replica-host.ts";
import type { World } from "../world.ts";

const STRIKES = [
  "kill",
  "kill",
  "kill_shard",
  "zombie",
  "freeze",
  "cut_shards",
  "cut_shards",
  "depose",
  "deafen",
  "clog",
] as const;
/** Mean delay of the strikes that do not follow their message at once: about one round of replication. */
const DELAY_MS = 5;
/** Mean time after a strike in which there is no other. */
const CALM_MS = 400;

export class Strikes {
  readonly #world: World;
  readonly #edges: readonly Edge[];
  readonly #random: SeededRandom;

  constructor(world: World, edges: readonly Edge[]) {
    this.#world = world;
    this.#edges = edges;
    this.#random = world.random.fork("strikes");
  }

  /** `probability`: of a strike at each departure and arrival of a message. */
  begin(probability: number): void {
    const { hosts, loop, rpc } = this.#world;
    const random = this.#random;
    let calmUntilMs = 0;
    rpc.onStep = (caller, to, label) => {
      // Strikes cause retries. If these drew further strikes, hardly a transaction would reach its later steps.
      if (loop.nowMs < calmUntilMs || to.current?.core.status.role !== "leader") return;
      const from = label.startsWith("transaction ")
        ? this.#edges.find(({ name }) => name === caller.name)
        : hosts.find(({ name, options }) => name === caller.name && options.shard !== to.options.shard);
      if (from === undefined || !random.chance("options" in from ? probability : probability / 2)) return;
      calmUntilMs = loop.nowMs + random.exponential(CALM_MS);
      loop.after(random.chance(0.5) ? 0 : random.exponential(DELAY_MS), () => {
        if (!this.#world.isStormy) return;
        if (random.chance(0.5)) this.#strike(to, from.name);
        else if ("options" in from) this.#strike(from, to.name);
        else {
          this.#world.coverage.count("edge killed in a transaction");
          from.restart();
        }
      });
    };
  }

  /** `partner`: the machine at the message's other end. */
  #strike(victim: ReplicaHost, partner: string): void {
    const { config, coverage, hosts, loop, network } = this.#world;
    const random = this.#random;
    const lastsMs = random.between(0, config.faultMsMax);
    const group = this.#world.hostsOf(victim.options.shard);
    const kind = random.pick(STRIKES);
    coverage.count("replica struck in a transaction");
    this.#world.note(victim.name, "is struck", kind, Math.round(lastsMs));
    if (kind === "freeze") victim.freeze(lastsMs);
    else if (kind === "clog") network.clog(victim.name, partner, loop.nowMs + 2 * lastsMs);
    else if (kind === "cut_shards") this.#cutFromOtherShards(group, partner, 2 * lastsMs);
    else if (kind === "deafen") this.#deafen(victim, lastsMs);
    else if (kind === "depose") this.#depose(victim, partner, lastsMs);
    else if (kind === "zombie") {
      victim.supersede(
        lastsMs,
        new Map([...hosts, ...this.#edges].map(({ name }) => [name, random.pick([0, 0.5, 1])])),
      );
    } else {
      const downMs = random.chance(0.5) ? lastsMs : 0;
      for (const host of kind === "kill" ? [victim] : group) host.crash("killed", host.current, downMs);
    }
  }

  /** The partner continues with a successor. The victim still believes that it leads, and clients still reach it. */
  #depose(victim: ReplicaHost, partner: string, lastsMs: number): void {
    const { loop, network } = this.#world;
    loop.after(Math.min(lastsMs, INTENT_TIMEOUT_MS), network.cut(partner, victim.name, "refusing"));
    this.#deafen(victim, lastsMs);
    for (const { name } of this.#world.hostsOf(victim.options.shard)) {
      loop.after(INTENT_TIMEOUT_MS + lastsMs, network.cut(victim.name, name, "silent"));
    }
  }

  /** Its entries reach its followers, but it hears no acknowledgement. So it steps down without knowing their fate. */
  #deafen(victim: ReplicaHost, lastsMs: number): void {
    const { loop, network } = this.#world;
    for (const { name } of this.#world.hostsOf(victim.options.shard)) {
      loop.after(INTENT_TIMEOUT_MS + lastsMs, network.cut(name, victim.name, "silent"));
    }
  }

  /** The shard keeps its majority and its clients. If it loses only the partner's shard, its slots can still move. */
  #cutFromOtherShards(group: readonly ReplicaHost[], partner: string, lastsMs: number): void {
    const { coverage, hosts, loop, network } = this.#world;
    const mode = this.#random.pick<CutMode>(["silent", "refusing"]);
    const isBothWays = this.#random.chance(0.6);
    coverage.count("shard cut off from the others");
    const shard = this.#random.chance(0.7) ? hosts.find(({ name }) => name === partner)?.options.shard : undefined;
    const lost = shard === undefined ? hosts.filter((host) => !group.includes(host)) : this.#world.hostsOf(shard);
    for (const outside of lost) {
      for (const inside of group) {
        loop.after(lastsMs, network.cut(inside.name, outside.name, mode));
        if (isBothWays) loop.after(lastsMs, network.cut(outside.name, inside.name, mode));
      }
    }
  }
}
