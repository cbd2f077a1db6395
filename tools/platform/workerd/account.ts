// What outlives requests and instances of objects: where each object is, when it was last active, and the day's quotas.
// A local workerd runs the edge and all objects in one isolate, so they share this state. It is lost at a restart.

import { type Region, startRegionOf } from "../../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../../routing/regions/region-distance.ts";
import type { Latency, Profile } from "../../../verification/platform-figures.ts";
import { SeededRandom } from "../../load/seeded-random.ts";
import { DailyQuotas } from "../daily-quotas.ts";
import { IMPOSED_VARIABLE, type Imposed, type ModelledObject, type StartKind } from "../imposed.ts";
import { drawDataCentre, drawMs, extraRoundTripMs } from "../profiles.ts";
import { runtime } from "./runtime.ts";

export interface Place {
  readonly region: Region;
  readonly dataCentre: string;
}

export interface ObjectRecord {
  readonly place: Place;
  /** When the object was last active, or undefined if it has not run since workerd started. */
  lastActiveMs: number | undefined;
  /** Whether the last instance was reset. The next one then starts cold. */
  wasReset: boolean;
  stalledUntilMs: number;
  readonly starts: Record<StartKind, number>;
  /** The class of the object. Undefined until a stub has been made for it. */
  className?: string;
  /** What its first stub was made with. */
  origin?: Pick<ModelledObject, "name" | "jurisdiction" | "hint">;
}

export class Account {
  readonly profile: Profile;
  readonly quotas: DailyQuotas;
  /** Requests arrive in the data centre that gets the most objects. */
  readonly edge: Place;
  readonly #objects = new Map<string, ObjectRecord>();

  constructor({ profile, edgeRegion }: Imposed) {
    const [largest] = Object.entries(profile.dataCentres).toSorted(([, one], [, other]) => other - one);
    if (largest === undefined) throw new Error("a platform profile needs at least one data centre");
    this.profile = profile;
    this.quotas = new DailyQuotas(profile, runtime.now);
    this.edge = { region: edgeRegion, dataCentre: largest[0] };
  }

  /**
   * Returns the object's record. The first call places the object in `region`, and later calls ignore that argument.
   * The id decides the data centre, so a restart of workerd does not move the object.
   */
  object(id: DurableObjectId, region: Region = this.edge.region): ObjectRecord {
    const hex = id.toString();
    let record = this.#objects.get(hex);
    if (record === undefined) {
      const random = new SeededRandom(Number.parseInt(hex.slice(0, 8), 16));
      const place = { region: startRegionOf(region), dataCentre: drawDataCentre(this.profile, () => random.unit()) };
      const starts = { create: 0, wake: 0, coldStart: 0 };
      record = { place, lastActiveMs: undefined, wasReset: false, stalledUntilMs: 0, starts };
      this.#objects.set(hex, record);
    }
    return record;
  }

  /** The objects that stubs have been made for, by id. */
  get objects(): ReadonlyMap<string, ObjectRecord> {
    return this.#objects;
  }

  /** Returns the reply to a GET of OBJECTS_PATH. */
  list(): ModelledObject[] {
    return [...this.#objects.values()].flatMap(({ origin, place: { dataCentre }, starts }) =>
      origin === undefined ? [] : [{ ...origin, dataCentre, starts }],
    );
  }

  roundTripMs(from: Place, to: Place): number {
    if (from.region !== to.region) return regionRoundTripMs(from.region, to.region);
    return draw(this.profile.roundTrip) + extraRoundTripMs(this.profile, from.dataCentre, to.dataCentre);
  }

  /** Counts the start of an object's next instance, and returns how many milliseconds it takes. */
  start({ lastActiveMs, wasReset, starts }: ObjectRecord, hasData: boolean): number {
    let kind: StartKind = hasData ? "coldStart" : "create";
    if (lastActiveMs !== undefined) {
      kind = wasReset || runtime.now() - lastActiveMs >= this.profile.evictAfterMs ? "coldStart" : "wake";
    }
    starts[kind]++;
    return draw(this.profile[kind]);
  }

  /** When a write that the object makes now is confirmed. */
  confirmedAtMs({ stalledUntilMs }: ObjectRecord): number {
    return Math.max(runtime.now(), stalledUntilMs) + draw(this.profile.write);
  }
}

function draw(latency: Latency): number {
  return drawMs(latency, Math.random);
}

let account: Account | undefined;

export function accountOf(env: object): Account {
  account ??= new Account(JSON.parse(String(Reflect.get(env, IMPOSED_VARIABLE))));
  return account;
}
