// The measured paths. A path is one kind of request to one system.

import type { Workload } from "../../tools/load/workload.ts";
import { constantGets } from "../mixes/dialect.ts";
import type { System, SystemName } from "./system.ts";

type Path = readonly [title: string, system: SystemName, workload: (system: System) => Workload];

const reads = ({ data }: System) => data.workload();
const writes = ({ data }: System) => data.workload({ operations: { put: 1 } });

export const PATHS = {
  constant: ["Worker, constant", "constant", () => constantGets()],
  bare_read: ["plain object, Map read", "map-read", reads],
  strong_get: ["Halo, strong GET", "halo", reads],
  eventual_get: ["Halo, eventual GET from a replica", "halo", ({ data }) => data.workload({ level: "eventual" })],
  bare_row_write: ["plain object, one row written", "row-write", writes],
  naive_put: ["naive replication, a row in each of 3 objects", "naive-replication", writes],
  put: ["Halo, PUT", "halo", writes],
} satisfies Record<string, Path>;

export type PathName = keyof typeof PATHS;
