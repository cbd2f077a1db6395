// `getOrSet` with a bound, on keys whose popularity follows Zipf's law. Writes follow the same distribution. The model of
// Workers KV gets the same requests. Nothing is scaled.

import type { Region } from "../../routing/regions/region.ts";
import { type Deployment, edgeMachine } from "../../test/support/platform/deployment.ts";
import { failedShare, runTraffic } from "../../test/support/platform/traffic.ts";
import { round, sum } from "../harness/statistics.ts";
import { dollars, usageOf } from "../trickle/bill.ts";
import { since } from "../world/comparison.ts";
import { History } from "./history.ts";
import { KvModel } from "./kv-model.ts";
import { deployed, pick, VALUE } from "./stage.ts";

const KEYS = 5_000;

export const ZIPF = {
  exponent: 0.99,
  perSecond: 100,
  writeShare: 0.02,
  boundedMs: 1_000,
  isolates: 20,
  /** The region of each data centre. The home is `weur`. */
  dataCentres: ["weur", "weur", "weur", "weur", "enam", "enam", "enam", "apac", "apac", "oc"] as readonly Region[],
  hasCacheApi: true,
  warmUpSeconds: 60,
  seconds: 15,
};
export type Workload = Readonly<typeof ZIPF>;

export interface ReadFigures {
  /** The share of reads that wait for an object, or for KV's central store. */
  readonly remote_share: number;
  readonly mean_ms: number;
  /** The age of the oldest write that a read has missed. */
  readonly stalest_ms: number;
}

export interface ZipfFigures extends ReadFigures {
  readonly dollars_per_million: number;
  readonly kv_model: ReadFigures;
}

export function measureZipf(workload: Workload, seed: number): Promise<ZipfFigures> {
  return deployed(seed, "1", async (deployment) => {
    const application = new Application(deployment, workload);
    await deployment.client().setMany(Array.from({ length: KEYS }, (_, at) => [`k${at}`, `0 ${VALUE}`] as const));
    await application.run(workload.warmUpSeconds);
    return await application.run(workload.seconds);
  });
}

class Tally {
  local = 0;
  #reads = 0;
  #totalMs = 0;
  #stalestMs = 0;

  add(ms: number, staleMs: number): void {
    this.#reads++;
    this.#totalMs += ms;
    this.#stalestMs = Math.max(this.#stalestMs, staleMs);
  }

  get figures(): ReadFigures {
    return {
      remote_share: round(1 - this.local / this.#reads),
      mean_ms: round(this.#totalMs / this.#reads),
      stalest_ms: Math.ceil(this.#stalestMs),
    };
  }
}

class Application {
  readonly #deployment: Deployment;
  readonly #workload: Workload;
  readonly #isolates;
  readonly #history = new History();
  readonly #kv = new KvModel(this.#history);
  /** The cumulative weights: for each key, the sum of its own weight and the weights of all more popular keys. */
  readonly #weights: number[] = [];

  constructor(deployment: Deployment, workload: Workload) {
    const { boundedMs, dataCentres, exponent } = workload;
    this.#deployment = deployment;
    this.#workload = workload;
    deployment.hasCacheApi = workload.hasCacheApi;
    this.#isolates = Array.from({ length: workload.isolates }, (_, isolate) => {
      const dataCentre = isolate % dataCentres.length;
      const region = dataCentres[dataCentre] as Region;
      deployment.edgeSites.set(edgeMachine(region, isolate), `edge${dataCentre}`);
      return { region, dataCentre, halo: deployment.client({ consistency: { boundedMs } }, region, isolate) };
    });
    for (let rank = 1; rank <= KEYS; rank++) this.#weights.push((this.#weights.at(-1) ?? 0) + rank ** -exponent);
  }

  async run(seconds: number): Promise<ZipfFigures> {
    const deployment = this.#deployment;
    const [halo, kv, before] = [new Tally(), new Tally(), usageOf(deployment)];
    deployment.onResponse = ({ headers }) => {
      if (headers.get("Halo-Served-By")?.includes("tier=")) halo.local++;
    };
    const { perSecond, writeShare } = this.#workload;
    const send = () => (Math.random() < writeShare ? this.#write() : this.#read(halo, kv));
    const counts = await runTraffic(deployment.time, seconds, () => perSecond, send);
    if (failedShare(counts) > 0) throw new Error("requests have failed without a fault");
    const each = dollars(since(before, usageOf(deployment)), 0) / sum(counts.map(({ sent }) => sent));
    return { ...halo.figures, dollars_per_million: round(1e6 * each), kv_model: kv.figures };
  }

  async #write(): Promise<void> {
    const { time } = this.#deployment;
    const [isolate, key] = [pick(this.#isolates), this.#drawKey()];
    const { write, version } = this.#history.begin(key, time.nowMs);
    this.#kv.write(isolate, key);
    await isolate.halo.set(key, `${version} ${VALUE}`);
    write.endedMs = time.nowMs;
  }

  async #read(halo: Tally, kv: Tally): Promise<void> {
    const { time } = this.#deployment;
    const [isolate, key, startedMs] = [pick(this.#isolates), this.#drawKey(), time.nowMs];
    const modelled = this.#kv.read(isolate, key, startedMs);
    kv.add(modelled.ms, modelled.staleMs);
    if (modelled.isLocal) kv.local++;
    const value = await isolate.halo.getOrSet<string>(key, () => Promise.reject(new Error(`${key} is missing`)));
    halo.add(time.nowMs - startedMs, this.#history.stalenessMs(key, Number.parseInt(value, 10), startedMs));
  }

  #drawKey(): string {
    const drawn = Math.random() * (this.#weights.at(-1) ?? 0);
    return `k${this.#weights.findIndex((weight) => weight >= drawn)}`;
  }
}
