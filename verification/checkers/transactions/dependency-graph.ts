// Pure. A graph of what must come before what in a serial order. If it has a cycle, there is no such order.

/** Why one transaction precedes another. The first three are Adya's (1999, chapter 3). */
export type Dependency = "write-write" | "write-read" | "read-write" | "real time";

export interface Edge<Node> {
  readonly from: Node;
  readonly to: Node;
  readonly kind: Dependency;
  /** The key that causes the dependency. Absent for `real time`. */
  readonly key?: string;
}

/** Returns the edges of a cycle in order, or undefined if there is none. Takes time linear in the number of edges. */
export function findCycle<Node>(edges: readonly Edge<Node>[]): readonly Edge<Node>[] | undefined {
  const outgoing = Map.groupBy(edges, ({ from }) => from);
  const finished = new Set<Node>();
  // The search uses an explicit stack, because recursion over a long history would overflow the call stack.
  const enter = (node: Node) => ({ node, rest: (outgoing.get(node) ?? []).values() });
  for (const root of outgoing.keys()) {
    const path = [enter(root)];
    const entered = new Set([root]);
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const edge = top.rest.next().value;
      if (edge === undefined) {
        finished.add(top.node);
        path.pop();
      } else if (!finished.has(edge.to)) {
        if (entered.has(edge.to)) return shortestCycleThrough(edge.to, outgoing);
        entered.add(edge.to);
        path.push(enter(edge.to));
      }
    }
  }
  return undefined;
}

/** Returns the shortest cycle through `start`, which is the easiest for a person to read. `start` must be on one. */
function shortestCycleThrough<Node>(start: Node, outgoing: ReadonlyMap<Node, readonly Edge<Node>[]>): Edge<Node>[] {
  const reachedBy = new Map<Node, Edge<Node>>();
  const queue = [start];
  for (const node of queue) {
    for (const edge of outgoing.get(node) ?? []) {
      if (reachedBy.has(edge.to)) continue;
      reachedBy.set(edge.to, edge);
      queue.push(edge.to);
    }
  }
  const cycle: Edge<Node>[] = [];
  for (let edge = reachedBy.get(start); edge !== undefined; edge = reachedBy.get(edge.from)) {
    cycle.push(edge);
    if (edge.from === start) break;
  }
  return cycle.reverse();
}
