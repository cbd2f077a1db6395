// All workloads. Each run draws a few of them.

import { access } from "./access.ts";
import { backups } from "./backups.ts";
import { batches } from "./batches.ts";
import { capacity } from "./capacity.ts";
import { Erasure } from "./erasure.ts";
import { hits } from "./hits.ts";
import { kv } from "./kv.ts";
import { limits } from "./limits.ts";
import { loads } from "./loads.ts";
import { locks } from "./locks.ts";
import { migration } from "./migration.ts";
import { monitoring } from "./monitoring.ts";
import { neighbour } from "./neighbour.ts";
import { purges } from "./purges.ts";
import { registers } from "./registers.ts";
import { responses } from "./responses.ts";
import { transactions } from "./transactions.ts";
import { counters, values } from "./values.ts";
import type { WorkloadFactory } from "./workload.ts";

export const WORKLOADS: Readonly<Record<string, WorkloadFactory>> = {
  registers,
  loads,
  responses,
  locks,
  limits,
  kv,
  migration,
  backups,
  access,
  neighbour,
  monitoring,
  values,
  counters,
  transactions,
  capacity,
  hits,
  batches,
  purges,
  erasure: (world, _, isAlone) => new Erasure(world, isAlone),
};
