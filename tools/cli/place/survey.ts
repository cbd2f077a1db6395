// Finds out where a shard's voters and their candidates run, and plans the shard's placement.
//
// A candidate only answers probes, and stores nothing. Cloudflare deletes such an object when it leaves memory. So
// candidates that are not chosen need no cleanup, however the command ends.

import { candidateGeneration } from "../../../routing/topology/candidate.ts";
import { replicaName } from "../../../routing/topology/replica-name.ts";
import type { ClusterView, ShardView } from "../../../worker/admin/admin-schemas.ts";
import { type Experiment, experimentReplySchema, PROBE_STARTS_MAX } from "../../../worker/admin/probe-schemas.ts";
import type { Admin } from "../admin.ts";
import { CliError, EXIT } from "../exit.ts";
import { quantile, workMs } from "../selftest/estimates.ts";
import { COLO_ADVICE } from "../view.ts";
import { choosePlacement, type Located, quorumRoundTripsMs } from "./choice.ts";

const ROUND_TRIP_SAMPLES = 7;

interface Named {
  readonly name: string;
  readonly replica: number;
  readonly region: string;
  readonly generation: number;
}

export type LocatedObject = Named & Located;

export interface Placement {
  readonly voters: readonly LocatedObject[];
  /** The round trip from the preferred leader to its nearest majority, which each write waits for. */
  readonly quorumMs: number;
}

export interface ShardPlan {
  readonly shard: number;
  readonly before: Placement;
  readonly after: Placement;
  /** The data centre of each candidate. */
  readonly candidates: readonly string[];
}

export class Survey {
  readonly #admin: Admin;
  readonly #signal: AbortSignal;
  /** Milliseconds by `pairOf`. Each pair of data centres is measured once, for all shards. */
  readonly #roundTrips = new Map<string, number>();

  constructor(admin: Admin, signal: AbortSignal) {
    this.#admin = admin;
    this.#signal = signal;
  }

  /** Milliseconds by pair of data centres, such as `EWR-IAD`. */
  get roundTrips(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#roundTrips);
  }

  /** `count`: the number of candidates for each voter. In the same epoch, they are the same objects. */
  async plan({ cluster, epoch }: ClusterView, { shard, replicas }: ShardView, count: number): Promise<ShardPlan> {
    const voters = await this.locate(replicas);
    const generations = Array.from({ length: count }, (_, number) => candidateGeneration(epoch, number));
    const candidates = await this.locate(
      replicas.flatMap(({ replica, region }) =>
        generations.map((generation) => ({
          replica,
          region,
          generation,
          name: replicaName({ cluster, shard, replica, generation }),
        })),
      ),
    );
    await this.#measure([...voters, ...candidates]);
    const roundTripMs = (from: string, to: string) => this.#roundTrips.get(pairOf(from, to)) ?? Number.NaN;
    const placement = (voters: readonly LocatedObject[]) => ({
      voters,
      quorumMs: quorumRoundTripsMs(voters, roundTripMs)[0] ?? 0,
    });
    const options = voters.map((voter) => [voter, ...candidates.filter(({ replica }) => replica === voter.replica)]);
    return {
      shard,
      before: placement(voters),
      after: placement(choosePlacement(options, roundTripMs)),
      candidates: candidates.map(({ dataCentre }) => dataCentre),
    };
  }

  /** Throws a `CliError` if an object does not know its data centre. */
  async locate(objects: readonly Named[]): Promise<readonly LocatedObject[]> {
    const located: LocatedObject[] = [];
    for (let first = 0; first < objects.length; first += PROBE_STARTS_MAX) {
      const asked = objects.slice(first, first + PROBE_STARTS_MAX);
      const calls = await this.#run({ kind: "locate", objects: asked.map(({ name }) => name) });
      for (const [at, { name, replica, region, generation }] of asked.entries()) {
        const dataCentre = calls[at]?.colo;
        if (dataCentre === undefined)
          throw new CliError(EXIT.failed, `${name} does not know its data centre: ${COLO_ADVICE}`);
        located.push({ name, replica, region, generation, dataCentre });
      }
    }
    return located;
  }

  /** Measures each pair of data centres that two of the objects run in, if it is not known yet. */
  async #measure(objects: readonly LocatedObject[]): Promise<void> {
    for (const [at, from] of objects.entries())
      for (const to of objects.slice(at + 1)) {
        const pair = pairOf(from.dataCentre, to.dataCentre);
        if (this.#roundTrips.has(pair)) continue;
        const calls = await this.#run({
          kind: "round_trip",
          from: from.name,
          to: to.name,
          samples: ROUND_TRIP_SAMPLES,
        });
        this.#roundTrips.set(pair, quantile(calls.map(workMs), 0.5));
      }
  }

  async #run(experiment: Experiment) {
    return (await this.#admin.post("/admin/v1/probe", experiment, experimentReplySchema, { signal: this.#signal }))
      .calls;
  }
}

function pairOf(one: string, other: string): string {
  return [one, other].sort().join("-");
}
