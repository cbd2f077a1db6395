// The platform of one simulation: where machines are, how long messages, writes and starts take, and which limits hold. The
// figures come from a profile (tools/platform/profiles.ts). Without one, the platform is ideal: it adds no time and has no limits.

import { drawDataCentre, drawMs, extraRoundTripMs } from "../../tools/platform/profiles.ts";
import type { Profile } from "../../verification/platform-figures.ts";
import type { SeededRandom } from "../support/random.ts";

export type StartKind = "create" | "wake" | "coldStart";
export type CallLimits = Pick<Profile, "callDepthMax" | "openCallsMax">;

/** The depth of a request to a Worker, and of an alarm. Each call adds one. */
export const FIRST_DEPTH = 1;

const NO_LIMITS: CallLimits = { callDepthMax: null, openCallsMax: null };
/** Everything that waited for the end of a pause runs within this time, in a random order. */
const RESUME_MS_MAX = 1;

export class Platform {
  readonly profile: Profile | undefined;
  /** Whether idle objects hibernate. Checks that look into the memory of idle objects turn it off. */
  hibernates: boolean;
  /** Replaces the profile's limits while it is set. */
  tighterLimits: CallLimits | undefined;
  readonly #random: SeededRandom;
  readonly #next: () => number;
  /** By machine. */
  readonly #dataCentres = new Map<string, string>();

  constructor(profile: Profile | undefined, random: SeededRandom) {
    this.profile = profile;
    this.hibernates = profile !== undefined;
    this.#random = random;
    this.#next = () => random.next();
  }

  get limits(): CallLimits {
    return this.tighterLimits ?? this.profile ?? NO_LIMITS;
  }

  /**
   * The data centre of a machine, within its region. It depends on the seed and the name alone, so that two clusters of one
   * seed have their first replica in the same place.
   */
  dataCentreOf(machine: string): string {
    if (this.profile === undefined) return "";
    let dataCentre = this.#dataCentres.get(machine);
    if (dataCentre === undefined) {
      const random = this.#random.fork(machine);
      dataCentre = drawDataCentre(this.profile, () => random.next());
      this.#dataCentres.set(machine, dataCentre);
    }
    return dataCentre;
  }

  /** Overrides the drawn data centre of a machine. */
  place(machine: string, dataCentre: string): void {
    this.#dataCentres.set(machine, dataCentre);
  }

  /** Moves a machine to another data centre, if the region has one. */
  relocate(machine: string): void {
    if (this.profile === undefined) return;
    const { [this.dataCentreOf(machine)]: _, ...dataCentres } = this.profile.dataCentres;
    if (Object.keys(dataCentres).length === 0) return;
    this.#dataCentres.set(machine, drawDataCentre({ ...this.profile, dataCentres }, this.#next));
  }

  /** Draws the time of one message within a region. No message is faster. */
  messageMs(from: string, to: string): number {
    const { profile } = this;
    if (profile === undefined) return 0;
    const extraMs = extraRoundTripMs(profile, this.dataCentreOf(from), this.dataCentreOf(to));
    return (drawMs(profile.roundTrip, this.#next) + extraMs) / 2;
  }

  /** Draws the time until a write is durable. Undefined on the ideal platform. */
  writeMs(): number | undefined {
    return this.profile && drawMs(this.profile.write, this.#next);
  }

  startMs(kind: StartKind): number {
    return this.profile === undefined ? 0 : drawMs(this.profile[kind], this.#next);
  }

  /** Draws how long after the end of a pause an event runs that has waited for it. */
  resumeMs(): number {
    return this.profile === undefined ? 0 : this.#random.between(0, RESUME_MS_MAX);
  }
}
