// Two rate limits under one name, as an address has them, that several clients run into.

import { systemKey } from "../../../common/keys/keyspace.ts";
import { LIMIT_MAX } from "../../../common/keys/limits.ts";
import type { LimitMutation } from "../../../durable/store/command.ts";
import { BUCKETS_MAX } from "../../../durable/store/commands/limit.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { SeededRandom } from "../../support/random.ts";
import type { Actor, WorkloadObject } from "./actor.ts";

/** For worlds in which time leaps. */
export const LONG_WINDOWS_MS = [2 * 60_000, 24 * 60 * 60_000];
export const BOUNDARY_WINDOWS_MS = [1, 500, 24 * 60 * 60_000];

export class RateLimit implements WorkloadObject {
  readonly name: string;
  readonly keys: readonly string[];
  readonly #key: string;
  readonly #limits: readonly Pick<LimitMutation, "limit" | "windowMs" | "algorithm">[];
  /** Each refund loosens the check of its limit, so most limits have none. */
  readonly #refundChance: number;

  constructor(name: string, random: SeededRandom, windowsMs = [random.pick([500, 2_000]), 6_000], limitMax = 6) {
    this.name = name;
    this.#key = systemKey("limit", "", name);
    this.keys = [this.#key];
    this.#limits = windowsMs.map((windowMs) => ({
      limit: random.orBoundary(2 + random.below(limitMax - 1), [1, BUCKETS_MAX, BUCKETS_MAX + 1, LIMIT_MAX]),
      windowMs,
      algorithm: random.pick(["fixed_window", "sliding_window", "token_bucket"]),
    }));
    this.#refundChance = random.chance(0.2) ? 0.05 : 0;
  }

  /** Several requests at once make the leader log an allowance. */
  async act(actor: Actor): Promise<void> {
    const { random } = actor;
    await Promise.all(Array.from({ length: random.chance(0.3) ? 2 + random.below(4) : 1 }, () => this.#take(actor)));
  }

  async #take(actor: Actor): Promise<void> {
    const { random, world } = actor;
    const chosen = random.pick(this.#limits);
    const boundaries = [chosen.limit, Math.min(chosen.limit + 1, LIMIT_MAX), LIMIT_MAX];
    const cost = random.orBoundary(random.pick([0, 1, 1, 2]), boundaries);
    const mutation = { kind: "limit", slot: slotOf(this.#key), key: this.#key, ...chosen, cost } as const;
    if (random.chance(this.#refundChance)) {
      await actor.write(this.name, { ...mutation, cost: 0, refund: cost }, true);
      return;
    }
    // An idempotency key keeps the leader from opening an allowance, so few requests have one.
    const { told } = await actor.write(this.name, mutation, random.chance(0.15));
    if (told?.kind !== "limited") return;
    world.coverage.count(told.isAllowed ? "request allowed" : "request over its limit");
    if (cost === 0) world.coverage.count("request without a cost");
  }
}
