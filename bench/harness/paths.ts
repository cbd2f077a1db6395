// The measured paths. A path is one kind of request to one system. A round runs them in this order, with compared paths
// next to each other, so that the machine is in the same state for both.

import type { Workload } from "../../tools/load/workload.ts";
import { newToken } from "../../tools/local/token.ts";
import { constantGets } from "../mixes/dialect.ts";
import { selected } from "./command.ts";
import type { System, SystemName } from "./system.ts";

export interface BenchPath {
  /** Name on the command line and in the JSON. */
  readonly id: string;
  readonly title: string;
  readonly system: SystemName;
  readonly method: "GET" | "PUT";
  readonly workload: (system: System) => Workload;
  /** The path to compare with: the table shows this path's rate divided by that of `baseline`. */
  readonly baseline: string | undefined;
  /**
   * Calls between objects and rows written for each request, as they follow from the code. Undefined: the system counts
   * them itself.
   */
  readonly byConstruction: { readonly calls: number; readonly rows: number } | undefined;
}

const NEAR_CACHE_HEADERS = { Authorization: `Bearer ${newToken()}`, "Halo-Consistency": "eventual" };
const NONE = { calls: 0, rows: 0 };

const reads = ({ data }: System) => data.workload();
const eventualReads = ({ data }: System) => data.workload({ level: "eventual" });
/** Reads one key, which the edge answers from its own copy. */
const hotReads = ({ data }: System) => data.workload({ level: "eventual", draw: "one" });
const writes = ({ data }: System) => data.workload({ operations: { put: 1 } });

function get(
  id: string,
  title: string,
  system: SystemName,
  workload: BenchPath["workload"],
  baseline?: string,
  byConstruction?: BenchPath["byConstruction"],
): BenchPath {
  return { id, title, system, method: "GET", workload, baseline, byConstruction };
}

function put(id: string, title: string, system: SystemName, baseline: string, byConstruction?: typeof NONE): BenchPath {
  return { id, title, system, method: "PUT", workload: writes, baseline, byConstruction };
}

export const PATHS: readonly BenchPath[] = [
  get("constant", "Worker, constant", "constant", () => constantGets(), undefined, NONE),
  get(
    "constant_headers",
    "Worker, constant, headers as of an NearCache hit",
    "constant-headers",
    () => constantGets(NEAR_CACHE_HEADERS),
    "constant",
    NONE,
  ),
  get("object_constant", "Worker → object, constant", "object-constant", () => constantGets(), "constant", NONE),
  get("bare_read", "Worker → object, Map read", "map-read", reads, "constant", NONE),
  get("strong_get", "Halo 1 × 3, strong GET", "halo-1x3", reads, "bare_read"),
  get("eventual_get", "Halo 1 × 3, eventual GET", "halo-1x3", eventualReads, "bare_read"),
  get("near_cache_hit", "Halo 1 × 3, eventual GET of a hot key", "halo-1x3", hotReads, "constant"),
  get("strong_get_4_shards", "Halo 4 × 3, strong GET", "halo-4x3", reads, "bare_read"),
  get("bare_binding", "Worker → entrypoint → object, Map read", "binding", reads, "constant", NONE),
  get("binding_get", "Halo 1 × 3, strong GET through the binding", "halo-binding", reads, "bare_binding", NONE),
  get("service_get", "Halo 1 × 3, strong GET from another Worker", "halo-service", reads, "bare_binding", NONE),
  put("bare_row_write", "Worker → object, row written", "row-write", "constant", { calls: 0, rows: 1 }),
  put("put", "Halo 1 × 3, PUT", "halo-1x3", "bare_row_write"),
  put("naive_put", "Worker → object → 2 objects, a row in each", "naive-replication", "bare_row_write", {
    calls: 2,
    rows: 3,
  }),
  put("put_4_shards", "Halo 4 × 3, PUT", "halo-4x3", "bare_row_write"),
];

export function selectPaths(names: readonly string[] | undefined): readonly BenchPath[] {
  return selected(PATHS, names, "--paths");
}
