// Measures the CPU time of a request to a Worker that contains Halo, in a real workerd. The Durable Object runs on the same
// thread, so each figure includes its work, and is an upper bound of the Worker's own time. It depends on the machine.

import { DIRECTORY_BINDING, replicaBindingName } from "../../routing/regions/region.ts";
import { type Workerd, withWorkerd } from "./workerd-cpu.ts";

/** The isolates that are measured. The fastest one counts, because other load only adds time. */
const ISOLATES = 9;
/** The requests to each isolate after its first. */
const LATER_REQUESTS = 100;
/** One replica, as on the free plan. */
const SETTINGS = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const CLASSES = { [DIRECTORY_BINDING]: "HaloDirectory", [replicaBindingName("weur")]: "HaloReplica" };

/** Milliseconds of CPU time. */
export interface RequestCpu {
  /** The first request of an isolate, which compiles the functions that it calls. */
  readonly first: number;
  /** The mean of the requests after it. */
  readonly later: number;
}

/** `code`: the bundle of the Worker. One more isolate of it hosts the objects, and warms them up. */
export function measureRequestCpuMs(code: string): Promise<RequestCpu> {
  const isolates = Array.from({ length: ISOLATES }, (_, at) => `isolate${at}`);
  const workers = { objects: hostFields(), ...Object.fromEntries(isolates.map((name) => [name, bindings()])) };
  return withWorkerd({ modules: { "worker.js": code }, workers }, async (workerd) => {
    await meanCpuMs(workerd, "objects", LATER_REQUESTS);
    let [first, later] = [Number.MAX_VALUE, Number.MAX_VALUE];
    for (const isolate of isolates) {
      first = Math.min(first, await meanCpuMs(workerd, isolate, 1));
      later = Math.min(later, await meanCpuMs(workerd, isolate, LATER_REQUESTS));
    }
    return { first, later };
  });
}

async function meanCpuMs(workerd: Workerd, worker: string, requests: number): Promise<number> {
  const beforeMs = workerd.cpuMs();
  for (let count = 0; count < requests; count++) await workerd.request(worker);
  return (workerd.cpuMs() - beforeMs) / requests;
}

function bindings(): string {
  const settings = Object.entries(SETTINGS).map(([name, value]) => `(name = "${name}", text = "${value}")`);
  const objects = Object.entries(CLASSES).map(
    ([name, className]) =>
      `(name = "${name}", durableObjectNamespace = (className = "${className}", serviceName = "objects"))`,
  );
  return `bindings = [${[...settings, ...objects]}]`;
}

function hostFields(): string {
  const classes = Object.values(CLASSES).map(
    (name) => `(className = "${name}", uniqueKey = "${name}", enableSql = true)`,
  );
  return `${bindings()}, durableObjectNamespaces = [${classes}], durableObjectStorage = (localDisk = "disk")`;
}
