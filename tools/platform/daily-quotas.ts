// Pure. Counts an account's use of its daily quotas, which reset at 00:00 UTC.

import type { Profile } from "../../verification/platform-figures.ts";

export type Quota = Extract<keyof Profile, `${string}PerDay`>;

const DAY_MS = 86_400_000;

export class DailyQuotas {
  readonly #limits: Pick<Profile, Quota>;
  readonly #now: () => number;
  readonly #used = new Map<Quota, number>();
  #day: number | undefined;

  constructor(limits: Pick<Profile, Quota>, now: () => number) {
    this.#limits = limits;
    this.#now = now;
  }

  charge(quota: Quota, amount: number): void {
    if (this.#limits[quota] !== null) this.#used.set(quota, this.#usedToday(quota) + amount);
  }

  isUsedUp(quota: Quota): boolean {
    const limit = this.#limits[quota];
    return limit !== null && this.#usedToday(quota) >= limit;
  }

  #usedToday(quota: Quota): number {
    const day = Math.floor(this.#now() / DAY_MS);
    if (day !== this.#day) this.#used.clear();
    this.#day = day;
    return this.#used.get(quota) ?? 0;
  }
}
