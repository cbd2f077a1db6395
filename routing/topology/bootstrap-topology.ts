// The topology of epoch 0. Every object needs it when it wakes, and so does the edge. It is computed once per isolate,
// because the variables do not change while the isolate lives. Callers must not modify it.

import type { ClusterConfig } from "./cluster-config.ts";
import { buildTopology, type Topology } from "./topology.ts";

let placed: { readonly config: string; readonly topology: Topology } | undefined;

export function bootstrapTopologyOf(config: ClusterConfig): Topology {
  const text = JSON.stringify(config);
  if (placed?.config !== text) placed = { config: text, topology: buildTopology(config) };
  return placed.topology;
}

/**
 * The topology with which an object starts: the newest that it has stored, unless that is of another cluster or of a
 * lost home.
 */
export function startingTopology(stored: Topology | undefined, bootstrap: Topology): Topology {
  const isCurrent = stored?.cluster === bootstrap.cluster && stored.epoch >= bootstrap.epoch;
  return isCurrent ? stored : bootstrap;
}
