// The routes of this deployment, from its OpenAPI contract. The console hides what depends on a missing route.

import { signal } from "@preact/signals";
import { callJson } from "./api.ts";

const paths = signal<ReadonlySet<string> | undefined>(undefined);

export async function readRoutes(): Promise<void> {
  const contract = await callJson<{ readonly paths: object }>("/openapi.json");
  // Drops the names of path parameters, so that `/{key}` becomes `/{}`.
  paths.value = new Set(Object.keys(contract.paths).map((path) => path.replace(/\{[^}]*\}/g, "{}")));
}

/**
 * Whether the deployment has the route. `path` has `{}` for each parameter. Undefined until the contract has arrived.
 */
export function hasRoute(path: string): boolean | undefined {
  return paths.value?.has(path);
}
