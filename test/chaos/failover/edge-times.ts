// How long requests take at each edge while nothing is broken. The client is beside the edge, so the times contain the
// distance from there to the replicas.

import type { Region } from "../../../routing/regions/region.ts";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import type { LoadRequest } from "../../../tools/load/workload.ts";
import type { EdgeEndpoint } from "../../../tools/local/supervisor.ts";
import { answered } from "./data-set.ts";
import { pathOf, target } from "./load.ts";

/** The requests of each kind, one after another. */
const REQUESTS = 30;

export interface EdgeTimes {
  readonly region: Region;
  readonly putMs: readonly number[];
  readonly strongGetMs: readonly number[];
}

export async function timeAtEdge(edge: EdgeEndpoint): Promise<EdgeTimes> {
  const connection = new HttpConnection(target(edge));
  const path = pathOf(`times/${edge.region}`);
  try {
    return {
      region: edge.region,
      putMs: await timesOf(connection, { method: "PUT", path, body: "value" }),
      strongGetMs: await timesOf(connection, { method: "GET", path, headers: { "Halo-Consistency": "strong" } }),
    };
  } finally {
    connection.close();
  }
}

async function timesOf(connection: HttpConnection, request: LoadRequest): Promise<readonly number[]> {
  const times: number[] = [];
  for (let number = 0; number < REQUESTS; number += 1) {
    const startMs = performance.now();
    await answered(connection, request, ({ status }) => status >= 200 && status < 300);
    times.push(performance.now() - startMs);
  }
  return times;
}
