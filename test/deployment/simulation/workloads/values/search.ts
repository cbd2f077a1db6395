// Pure. Checks the linearizability of one key by keeping every state that it may have (Lowe, "Testing for
// linearizability", 2017, section 4). Unlike the search in verification/checkers, it allows several results of one write, because
// the caller cannot know on which side of an expiry the write has fallen.

export interface Step<State> {
  readonly fromMs: number;
  readonly untilMs: number;
  /** How often it takes effect between these times. */
  readonly times: "once" | "at most once" | "any";
  /** For a write: the states that it may leave. Empty: it cannot have had its result in this state. */
  readonly apply?: (state: State) => readonly State[];
  /** For a read: whether it may have had its result in this state. */
  readonly matches?: (state: State) => boolean;
  /** For a read: the writes that come before it, whatever their times. Each takes effect once. */
  readonly after?: readonly Step<State>[];
}

/** A state, and the open steps that have led to it, with one bit for each step. */
interface Configuration<State> {
  readonly state: State;
  readonly writes: bigint;
  readonly optionalWrites: bigint;
  readonly reads: bigint;
}

/** `states`: those that the key may have had when `step` ended. */
export type Verdict<State, S> = "linearizable" | "undecided" | { readonly step: S; readonly states: readonly State[] };

const CONFIGURATIONS_MAX = 50_000;

export function searchStates<State, S extends Step<State>>(
  initial: State,
  steps: readonly S[],
  textOf: (state: State) => string,
): Verdict<State, S> {
  const bits = steps.map((step, at) => [step, 1n << BigInt(at)] as const);
  const ends = bits.filter(([step]) => Number.isFinite(step.untilMs)).sort(([a], [b]) => a.untilMs - b.untilMs);
  const left = new Map(bits);
  const bitsOf = (some: readonly Step<State>[] = []) => some.reduce((all, one) => all | (left.get(one as S) ?? 0n), 0n);
  const earlier = new Map(steps.map((step) => [step, bitsOf(step.after)]));
  let configurations: readonly Configuration<State>[] = [{ state: initial, writes: 0n, optionalWrites: 0n, reads: 0n }];
  for (const [step, bit] of ends) {
    const begun = [...left].filter(([{ fromMs }]) => fromMs <= step.untilMs);
    const open = begun.map(([one, own]) => [one, own, earlier.get(one) ?? 0n] as const);
    const reached = reachable(configurations, open, textOf);
    if (reached === undefined) return "undecided";
    configurations = reached.filter(({ writes, reads }) => step.times !== "once" || ((writes | reads) & bit) !== 0n);
    if (configurations.length === 0) return { step, states: reached.map(({ state }) => state) };
    left.delete(step);
  }
  return "linearizable";
}

/** Applies the open steps in every order. Undefined: there are too many results. */
function reachable<State>(
  from: readonly Configuration<State>[],
  open: readonly (readonly [step: Step<State>, bit: bigint, after: bigint])[],
  textOf: (state: State) => string,
): readonly Configuration<State>[] | undefined {
  const found = new Map<string, Configuration<State>[]>();
  const queue: Configuration<State>[] = [];
  const add = ({ state, writes, optionalWrites, reads }: Configuration<State>) => {
    for (const [step, bit, after] of open)
      if ((reads & bit) === 0n && (writes & after) === after && step.matches?.(state)) reads |= bit;
    const added = { state, writes, optionalWrites, reads };
    const name = `${writes} ${textOf(state)}`;
    const alike = found.get(name) ?? [];
    if (alike.some((other) => dominates(other, added))) return;
    found.set(name, [...alike.filter((other) => !dominates(added, other)), added]);
    queue.push(added);
  };
  from.forEach(add);
  for (const one of queue) {
    if (queue.length > CONFIGURATIONS_MAX) return undefined;
    for (const [{ apply, times }, bit] of open) {
      if (apply === undefined || ((one.writes | one.optionalWrites) & bit) !== 0n) continue;
      const writes = times === "once" ? one.writes | bit : one.writes;
      const optionalWrites = times === "at most once" ? one.optionalWrites | bit : one.optionalWrites;
      for (const state of apply(one.state)) add({ state, writes, optionalWrites, reads: one.reads });
    }
  }
  return [...found.values()].flat();
}

/** Whether `one` explains all the reads of `other`, and needs no further write for that. */
function dominates(one: Configuration<unknown>, other: Configuration<unknown>): boolean {
  return (other.reads & ~one.reads) === 0n && (one.optionalWrites & ~other.optionalWrites) === 0n;
}
