// All workloads. Each run draws a few of them.

import { registers } from "./registers.ts";
import type { WorkloadFactory } from "./workload.ts";

export const WORKLOADS: Readonly<Record<string, WorkloadFactory>> = {
  registers,
};
