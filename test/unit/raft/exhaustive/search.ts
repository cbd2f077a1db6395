// Breadth-first search over every sequence of steps up to a depth. It checks safety and liveness in each state.

import { DEFAULT_TIMING } from "../../../../common/time/replica-timing.ts";
import type { Membership } from "../../../../durable/raft/log/membership.ts";
import { Group } from "./group.ts";
import { checkLiveness, commitWrite, runTimers } from "./liveness.ts";
import { Violation } from "./safety.ts";
import { type Limited, type Rules, type Step, stepsOf } from "./steps.ts";

type Limits = Readonly<Partial<Record<Limited, number>>>;

export interface Configuration extends Rules {
  readonly members: Membership;
  /**
   * The state of the group after its first write, in which the search begins. The first voter has led it. `restarted`: all
   * replicas have crashed while awake. `hibernated`: they have left memory while quiescent.
   */
  readonly start: "awake" | "restarted" | "quiescent" | "hibernated";
  /** Takes the group from `start` to a state that the search could not reach within its depth. */
  readonly prepare?: (group: Group) => void;
  /** The most steps in a path. */
  readonly depth: number;
  /** The most steps of each kind in a path. Absent: none. */
  readonly limits: Limits;
}

export interface Outcome {
  readonly states: number;
  /** The broken property and one of the shortest paths to it, a step in each line. Undefined: all properties hold. */
  readonly counterexample: string | undefined;
}

interface Node {
  readonly group: Group;
  readonly left: Limits;
  readonly path: readonly string[];
}

export function search(configuration: Configuration): Outcome {
  const seen = new Set<string>();
  const live = new Set<string>();
  let level: readonly Node[] = [{ group: startOf(configuration), left: configuration.limits, path: [] }];
  for (let depth = 1; depth <= configuration.depth; depth++) {
    const next: Node[] = [];
    for (const node of level) {
      for (const step of stepsOf(node.group, configuration)) {
        try {
          const child = childOf(node, step);
          const key = child && `${child.group.key} ${Object.values(child.left)}`;
          if (child === undefined || key === undefined || seen.has(key)) continue;
          seen.add(key);
          checkLiveness(child.group, live);
          if (depth < configuration.depth) next.push(child);
        } catch (error) {
          return { states: seen.size, counterexample: describe(error, [...node.path, step.name]) };
        }
      }
    }
    level = next;
  }
  return { states: seen.size, counterexample: undefined };
}

function childOf({ group: before, left, path }: Node, { name, uses, run }: Step): Node | undefined {
  if (uses.some((kind) => (left[kind] ?? 0) === 0)) return undefined;
  const group = before.copy();
  if (run(group) === false) return undefined;
  const used = Object.fromEntries(uses.map((kind) => [kind, (left[kind] ?? 0) - 1]));
  return { group, left: { ...left, ...used }, path: [...path, name] };
}

/** The core itself produces the first state, so the search knows nothing about what it stores. */
export function startOf({ members, start, prepare }: Configuration): Group {
  const group = Group.create(members);
  const ids = group.views.map(({ id }) => id);
  commitWrite(group);
  if (start === "awake" || start === "restarted") {
    for (const { id, isLeader } of group.views) if (isLeader) group.turn(id, { kind: "wake" });
    group.exchange(ids);
  } else runTimers(group, group.nowMs + 2 * DEFAULT_TIMING.quiesceAfterMs);
  if (start === "restarted" || start === "hibernated") for (const id of ids) group.restart(id);
  prepare?.(group);
  return group;
}

/** An error other than a `Violation` is a broken invariant of the core, so it keeps its stack. */
function describe(error: unknown, path: readonly string[]): string {
  const problem = error instanceof Violation ? error.message : error instanceof Error ? error.stack : error;
  return [problem, ...path.map((name, at) => `${at + 1}. ${name}`)].join("\n");
}
