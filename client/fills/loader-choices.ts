// Records what one run of a loader decides through `setOptions` and `skip`.

import type { StoreOptions } from "../options/fill-options.ts";
import { copied, known } from "../options/known.ts";
import { STORE } from "../options/method-options.ts";
import { HaloError } from "../wire/errors.ts";
import { type Lifetime, withDefaults } from "../wire/headers.ts";

export class LoaderChoices {
  isSkipped = false;
  readonly #windows: Lifetime;
  /** Tags accumulate, because a loader's helpers do not know of each other, and a purge of any tag must find the value. */
  readonly #tags: Set<string>;
  #options: StoreOptions;
  #refusal: HaloError | undefined;

  /** Takes the options of the call, and the defaults of its client. */
  constructor(options: StoreOptions, { staleWhileRevalidateMs, staleIfErrorMs }: Lifetime) {
    this.#windows = { staleWhileRevalidateMs, staleIfErrorMs };
    this.#tags = new Set(options.tags);
    this.#options = options;
  }

  get storeOptions(): StoreOptions {
    return { ...this.#options, tags: [...this.#tags] };
  }

  readonly setOptions = (changed: StoreOptions): void => {
    try {
      const own = copied(known(changed, STORE));
      for (const tag of own.tags ?? []) this.#tags.add(tag);
      // Adds the default stale windows again, because a call without a lifetime has not received them.
      this.#options = withDefaults({ ...this.#windows, ...this.#options }, own);
    } catch (error) {
      if (error instanceof HaloError && error.slug !== "unknown-option") this.#refusal = error;
      throw error;
    }
  };

  readonly skip = (): undefined => {
    this.isSkipped = true;
  };

  /**
   * Whether the loader has failed because `setOptions` refused the tags or the lifetime of a result that was to be stored.
   * This compares the error itself, because the loader's own calls to Halo can fail with the same slug.
   */
  isRefusal(error: unknown): boolean {
    return !this.isSkipped && error !== undefined && error === this.#refusal;
  }
}
