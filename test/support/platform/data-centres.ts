// Gives the objects of a simulated deployment data centres, drawn from the platform's profile.

import { drawDataCentre, extraRoundTripMs, profileNamed } from "../../../tools/platform/profiles.ts";
import type { Profile } from "../../../verification/platform-figures.ts";
import { SeededRandom } from "../random.ts";
import type { Deployment } from "./deployment.ts";

export class DataCentres {
  readonly #deployment: Deployment;
  readonly #random: SeededRandom;
  readonly #byName = new Map<string, string>();
  #profile: Profile;

  /** Takes effect in `deployment`. `weights`: the share of new objects that each data centre gets. */
  constructor(deployment: Deployment, seed: number, weights?: Profile["dataCentres"]) {
    const paid = profileNamed("paid");
    this.#deployment = deployment;
    this.#random = new SeededRandom(seed);
    this.#profile = { ...paid, dataCentres: weights ?? paid.dataCentres };
    deployment.dataCentres = this;
  }

  /** The data centre of an object, or of the `edge`. A new one's depends on the seed and its name. */
  of(name: string): string {
    const known = this.#byName.get(name);
    if (known !== undefined) return known;
    const random = this.#random.fork(name);
    const drawn = drawDataCentre(this.#profile, () => random.next());
    this.#byName.set(name, drawn);
    return drawn;
  }

  /** What a round trip between two objects costs on top of the shortest one. */
  extraMs(from: string, to: string): number {
    return extraRoundTripMs(this.#profile, this.of(from), this.of(to));
  }

  /** Starts an object in this data centre from now on, as the platform does when it relocates one. */
  relocate(name: string, dataCentre: string): void {
    this.#byName.set(name, dataCentre);
    this.#deployment.objects.get(name)?.crash();
  }

  /** Stops the home's objects in this data centre for good. New objects start elsewhere. */
  lose(dataCentre: string): void {
    const { home, objects } = this.#deployment;
    for (const object of objects.values())
      if (object.region === home && this.of(object.name) === dataCentre) object.stop();
    const { [dataCentre]: _, ...dataCentres } = this.#profile.dataCentres;
    this.#profile = { ...this.#profile, dataCentres };
  }
}
