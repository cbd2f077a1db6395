// How strong GETs are served at each rate of traffic: the share of quorum reads, and the share that falls back to the
// leader. Each GET of a hibernated group comes from a new isolate, which is the worst case: it does not know that the
// last write is committed.

import { round } from "../harness/statistics.ts";
import { configOf, each, measured, msAt, SAMPLES, serve, TRAFFIC, TRAFFIC_NAMES } from "./comparison.ts";
import { HaloSubject } from "./halo-subject.ts";

/** Number of PUTs at the rates that have several GETs for each. */
const PUTS = 100;

export type QuorumReads = Awaited<ReturnType<typeof measureQuorumReads>>;

export async function measureQuorumReads() {
  return { quorum_reads: await each(TRAFFIC_NAMES, (name) => quorumReadsOf(name)) };
}

export function quorumReadsOf(name: keyof typeof TRAFFIC, putCount?: number) {
  const traffic = TRAFFIC[name];
  const isRare = "everySeconds" in traffic;
  return measured(new HaloSubject(configOf(0, false), { readsFromNewIsolates: isRare }), async (halo) => {
    const { gets } = await serve(halo, traffic, putCount ?? (isRare ? SAMPLES : PUTS));
    const { quorumFallbacks, quorumReads } = halo.world.calls;
    return {
      quorum_share: round(quorumReads / gets.length),
      fallback_share: round(quorumFallbacks / gets.length),
      p50_ms: msAt(gets, 0.5),
      p99_ms: msAt(gets, 0.99),
    };
  });
}

export function quorumReadsText({ quorum_reads }: QuorumReads): string {
  const percent = (share: number) => `${(share * 100).toFixed(1)}%`;
  const { hibernated, cold } = quorum_reads;
  const times = ({ p50_ms, p99_ms }: typeof cold) => `${Math.round(p50_ms)}/${Math.round(p99_ms)} ms`;
  const shares = Object.entries(quorum_reads).map(
    ([name, { quorum_share, fallback_share }]) => `${name} ${percent(quorum_share)} (${percent(fallback_share)})`,
  );
  return (
    `GETs served by a quorum read (fallbacks to the leader): ${shares.join(", ")}.\n` +
    `If each GET comes from a new isolate, p50/p99 are ${times(hibernated)} hibernated and ${times(cold)} cold.`
  );
}
