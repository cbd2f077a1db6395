// Pure. Plans the faults of a chaos run from the seed alone. Every kind of fault comes once before any comes twice, so
// that short runs are varied. An episode has a quiet time and then one fault, or two that overlap. The next episode
// begins when the cluster has been healed. The seed does not control how long the machine takes for each step.

import type { Edge, Machine, Place } from "../../tools/local/machines.ts";
import { Dice } from "./dice.ts";

export const FAULT_KINDS = [
  /** kill -9 for the machine's workerd, and for the process that would respawn it. */
  "kill",
  /** `kill` for all machines at the same time, as in a power failure or a deployment. */
  "kill_all",
  /** kill -9 for workerd only. Miniflare respawns it at once. */
  "kill_workerd",
  /** SIGSTOP, and later SIGCONT. So the machine answers late. */
  "freeze",
  /** Cuts the machine off from the edges and from all other machines. */
  "isolate",
  /**
   * Cuts the machine off from the other machines only. Clients still reach it, and a leader on it does not know that it
   * has lost its leadership.
   */
  "cut_from_peers",
  /** Cuts the machine off from the edges only: it still replicates, but no client reaches it. */
  "cut_from_edge",
  /** Cuts the connection between two machines. The third machine reaches both. */
  "cut_pair",
  /** The machine receives everything, but nothing that it sends arrives. */
  "mute",
  /** Everything that the machine sends arrives, but it receives nothing. */
  "deafen",
  /** Delays everything that the machine sends or receives. */
  "slow",
  /** Breaks all connections of the machine. They can be reopened at once. */
  "break_connections",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Fault {
  readonly kind: FaultKind;
  readonly machine: Machine;
  /** The second machine of `cut_pair`. */
  readonly other?: Machine | undefined;
  /** Time from the start of the episode to the start of the fault. */
  readonly afterMs: number;
  /** The duration. It is 0 for a fault that is over at once. */
  readonly forMs: number;
  /** For `slow`: the additional delay in each direction. */
  readonly delayMs?: number | undefined;
  /**
   * For cuts: whether the connections break at the start or at the end of the cut. If they do not, they fall silent,
   * and deliver the held bytes late.
   */
  readonly breaks?: { readonly atStart: boolean; readonly atEnd: boolean } | undefined;
}

export interface Episode {
  /** Time without faults before the episode's first fault. */
  readonly quietMs: number;
  readonly faults: readonly Fault[];
}

const QUIET_MS = { min: 400, max: 1_600 };
/**
 * The duration of a fault. The shortest is less than an election takes (about 0.3 s if a witness reports the leader's
 * death). The longest is almost the edge's deadline of 5 s.
 */
const FAULT_MS = { min: 150, max: 4_000 };
const LONG_FAULT_MS = { min: 5_000, max: 7_000 };
const LONG_SHARE = 0.1;
const AFTER_MS_MAX = 1_200;
const SECOND_FAULT_SHARE = 0.3;
const DELAY_MS = { min: 10, max: 400 };
/** The assumed time to start the processes of a machine. It serves to estimate how many episodes fit into a run. */
const RESTART_MS = 1_500;

export function planEpisodes(
  seed: number,
  durationMs: number,
  machines: readonly Machine[],
  kinds: readonly FaultKind[] = FAULT_KINDS,
): readonly Episode[] {
  const dice = new Dice(seed);
  const episodes: Episode[] = [];
  const bag: FaultKind[] = [];
  const draw = (): FaultKind => {
    if (bag.length === 0) bag.push(...dice.shuffled(kinds));
    return bag.pop() ?? "kill";
  };
  for (let plannedMs = 0; plannedMs < durationMs; ) {
    const quietMs = dice.between(QUIET_MS.min, QUIET_MS.max);
    const victims = dice.shuffled(machines);
    const faults = [planFault(dice, draw(), victims, 0)];
    // A second fault hits another machine. There is no second fault if the first hits all machines.
    if (faults[0]?.kind !== "kill_all" && dice.chance(SECOND_FAULT_SHARE)) {
      const kind = draw();
      if (kind === "kill_all") bag.push(kind);
      else faults.push(planFault(dice, kind, victims.slice(1), dice.between(0, AFTER_MS_MAX)));
    }
    episodes.push({ quietMs, faults });
    plannedMs += quietMs + Math.max(...faults.map(estimatedMs));
  }
  return episodes;
}

function planFault(dice: Dice, kind: FaultKind, victims: readonly Machine[], afterMs: number): Fault {
  const [machine] = victims;
  if (machine === undefined) throw new RangeError("no machine is left for a fault");
  const length = dice.chance(LONG_SHARE) ? LONG_FAULT_MS : FAULT_MS;
  const forMs = isMomentary(kind) ? 0 : dice.between(length.min, length.max);
  const fault = { kind, machine, afterMs, forMs };
  if (kind === "slow") return { ...fault, delayMs: dice.between(DELAY_MS.min, DELAY_MS.max) };
  if (!isCut(kind)) return fault;
  const breaks = { atStart: dice.chance(0.3), atEnd: dice.chance(0.5) };
  const other = kind === "cut_pair" ? (victims[1] ?? machine) : undefined;
  return { ...fault, other, breaks };
}

function estimatedMs({ kind, afterMs, forMs }: Fault): number {
  return afterMs + forMs + (kind.startsWith("kill") ? RESTART_MS : 0);
}

function isMomentary(kind: FaultKind): boolean {
  return kind === "kill_workerd" || kind === "break_connections";
}

export function isCut(kind: FaultKind): boolean {
  return ["isolate", "cut_from_peers", "cut_from_edge", "cut_pair", "mute", "deafen"].includes(kind);
}

/** Returns the routes that a fault cuts. For `slow`, these are the routes that it delays. */
export function routesOf(
  { kind, machine, other }: Fault,
  machines: readonly Machine[],
  edges: readonly Edge[],
): readonly (readonly [Place, Place])[] {
  const peers = machines.filter((candidate) => candidate !== machine);
  const out = (places: readonly Place[]) => places.map((place) => [machine, place] as const);
  const back = (places: readonly Place[]) => places.map((place) => [place, machine] as const);
  const both = (places: readonly Place[]) => [...out(places), ...back(places)];
  switch (kind) {
    case "isolate":
    case "slow":
    case "break_connections":
      return both([...peers, ...edges]);
    case "cut_from_peers":
      return both(peers);
    case "cut_from_edge":
      return both(edges);
    case "cut_pair":
      return both(other === undefined ? [] : [other]);
    case "mute":
      return out([...peers, ...edges]);
    case "deafen":
      return back([...peers, ...edges]);
    case "kill":
    case "kill_all":
    case "kill_workerd":
    case "freeze":
      return [];
  }
}

/** Describes the fault for the log. */
export function describeFault({ kind, machine, other, afterMs, forMs, delayMs, breaks }: Fault): string {
  const victim = kind === "kill_all" ? "all machines" : other === undefined ? machine : `${machine}, ${other}`;
  const details = [
    ...(forMs === 0 ? [] : [`for ${forMs} ms`]),
    ...(afterMs === 0 ? [] : [`${afterMs} ms in`]),
    ...(delayMs === undefined ? [] : [`${delayMs} ms late`]),
    ...(breaks?.atStart === true ? ["connections break"] : []),
    ...(breaks?.atEnd === true ? ["connections break at the end"] : []),
  ];
  return [`${kind} ${victim}`, ...details].join(", ");
}
