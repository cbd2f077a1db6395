// A second Worker of the zone, such as a staging environment, with the same cluster name and keys. Both share the
// Cache API, but neither may read the other's values at any level.

import { Deployment, ORIGIN, TOKEN } from "../../../support/platform/deployment.ts";
import { Infrastructure } from "../../../support/platform/infrastructure.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { CallSpec, Space } from "../call.ts";
import { drawConsistency } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import type { Workload } from "./workload.ts";

const SIDES = ["production", "staging"] as const;
const KEYS = ["settings", "flags"];

type Side = (typeof SIDES)[number];

export const neighbour = (world: World, random: SeededRandom): Workload => new Neighbour(world, random);

class Neighbour implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #staging: Deployment;

  constructor(world: World, random: SeededRandom) {
    const { time, deployment } = world;
    const variables = {
      ...deployment.variables,
      HALO_SHARDS: random.pick(["1", "2"]),
      HALO_REPLICAS: "1",
      HALO_STANDBY: "off",
      HALO_STORAGE_BYTES_MAX: "",
    };
    this.#world = world;
    this.#space = world.addSpace("neighbour");
    this.#staging = new Deployment(time, variables, new Infrastructure(time, { zone: deployment.infrastructure.zone }));
    this.#staging.name = "staging";
    this.#staging.hasCacheApi = true;
    deployment.hasCacheApi = true;
    world.onClose.add(() => this.#staging.close());
  }

  setUp(visit: Visit): Promise<unknown> {
    return Promise.all(SIDES.flatMap((side) => KEYS.map((key) => this.#write(visit, side, key))));
  }

  /** Some requests read a key many times, so that both Workers have it in the Cache API. */
  async step(visit: Visit): Promise<void> {
    const { random } = visit;
    const key = random.pick(KEYS);
    if (random.chance(0.1)) return this.#write(visit, random.pick(SIDES), key);
    for (let reads = random.chance(0.05) ? 20 : 1; reads > 0; reads--) await this.#read(visit, random.pick(SIDES), key);
  }

  audit(visit: Visit): Promise<unknown> {
    return Promise.all(SIDES.flatMap((side) => KEYS.map((key) => this.#read(visit, side, key))));
  }

  judge(): void {
    const call = this.#world.calls.find(({ label, error }) => label.startsWith("staging ") && error !== undefined);
    if (call !== undefined) this.#world.violation("containment", "neighbour fails", `${call.error}`, { call });
  }

  async #write(visit: Visit, side: Side, key: string): Promise<void> {
    await visit.call(this.#spec(side, "write", key), () => this.#client(visit, side).set(key, side));
  }

  async #read(visit: Visit, side: Side, key: string): Promise<void> {
    const consistency = drawConsistency(visit.random);
    const call = await visit.call(this.#spec(side, "read", key), () =>
      this.#client(visit, side).get(key, { consistency }),
    );
    if (call.value === undefined || call.value === side) return;
    this.#world.violation("safety", "read has a neighbour's value", `${side} reads ${call.value}`, { call });
  }

  /** The world's faults do not concern the neighbour, so `judge` checks its calls. */
  #spec(side: Side, kind: CallSpec["kind"], key: string): CallSpec {
    return {
      label: `${side} ${kind}s ${key}`,
      space: this.#space,
      needs: [key],
      kind,
      role: side === "staging" ? "impatient" : "client",
    };
  }

  #client(visit: Visit, side: Side) {
    if (side === "production") return visit.client(this.#space);
    const { namespace, home } = this.#space;
    const fetch = (url: string, init: RequestInit) => this.#staging.fetch(url, init, visit.edge.region);
    return new visit.app.Halo({ url: ORIGIN, token: TOKEN, namespace, fetch }).at(home);
  }
}
