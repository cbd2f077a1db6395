// How strong GETs are served at each rate of traffic in the realistic world: the share of quorum reads, and the share
// that falls back to the leader.

import { round } from "../harness/statistics.ts";
import { create, each, measured, REALISTIC, serve, TRAFFIC, TRAFFIC_NAMES, type TrafficName } from "./comparison.ts";

/** Number of PUTs at each rate. */
const PUTS = 200;

export type QuorumReads = Awaited<ReturnType<typeof measureQuorumReads>>;

export async function measureQuorumReads() {
  return { quorum_reads: await each(TRAFFIC_NAMES, (name) => quorumReadsOf(name)) };
}

export function quorumReadsOf(name: TrafficName, putCount = PUTS) {
  return measured(create("halo", REALISTIC, 0), async (halo) => {
    const { gets } = await serve(halo, TRAFFIC[name], putCount);
    const { quorumFallbacks, quorumReads } = halo.world.calls;
    return { quorum_share: round(quorumReads / gets.length), fallback_share: round(quorumFallbacks / gets.length) };
  });
}
