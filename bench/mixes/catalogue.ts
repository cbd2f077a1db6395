// Pure. The workloads as data: the number of keys, their distribution, and the shares of the operations.

import { DATA_SET, DATA_SET_KEYS } from "../data-set.ts";

export type Operation = "get" | "put" | "batchGet";

export interface MixSpec {
  /** Name in the JSON, and prefix of the keys. */
  readonly id: string;
  readonly title: string;
  readonly keys: number;
  readonly draw: "zipf" | "uniform";
  /** Shares of the operations. They add up to 1. */
  readonly operations: Readonly<Partial<Record<Operation, number>>>;
  readonly level: "strong" | "eventual";
}

/** The exponent of Zipf's law in YCSB (Cooper et al., Benchmarking Cloud Serving Systems with YCSB, 2010). */
export const ZIPF_SKEW = 0.99;
export const BATCH_KEYS = 50;

function mix(id: string, title: string, operations: MixSpec["operations"], draw: MixSpec["draw"]): MixSpec {
  return { id, title, operations, keys: DATA_SET_KEYS, draw, level: "strong" };
}

/** The workload of the paths in harness/paths.ts. */
export const DATA = mix(DATA_SET, "the data set", { get: 1 }, "uniform");
export const ZIPF_GET = mix("zipf_get", "strong GET, zipf", { get: 1 }, "zipf");
export const ZIPF_PUT = mix("zipf_put", "PUT, zipf", { put: 1 }, "zipf");
/** YCSB's workload B. */
export const MIX_95_5 = mix("mix_95_5", "95 % strong GET, 5 % PUT, zipf", { get: 0.95, put: 0.05 }, "zipf");
export const BATCH_GET = mix("batch_get", `batch of ${BATCH_KEYS} GETs`, { batchGet: 1 }, "uniform");
