// Pure. Whether the replicas of one shard hold the same data. Compares the hashes that each replica reports for its
// state at some log indexes.

interface State {
  readonly index: number;
  readonly hash: number;
  readonly hashVersion: number;
}

export interface ReplicaStates<S extends State = State> {
  readonly name: string;
  readonly states: readonly S[];
}

export interface Agreement<S extends State = State> {
  /** The newest of the log indexes for which the most replicas report a hash. */
  readonly index: number;
  /** The state that most replicas hold at `index`. In a tie, the one that was reported first. */
  readonly common: S;
  /** Names of the replicas that hold `common`. */
  readonly agreeing: readonly string[];
  readonly differing: readonly string[];
  /** Names of the replicas that report no hash for `index`. */
  readonly silent: readonly string[];
}

/**
 * Finds the state that most replicas of a shard hold. Undefined if no two replicas report a hash for the same index.
 */
export function agreementOf<S extends State>(replicas: readonly ReplicaStates<S>[]): Agreement<S> | undefined {
  const byIndex = new Map<string, { readonly state: S; readonly names: string[] }[]>();
  for (const { name, states } of replicas) {
    for (const state of states) {
      const key = `${state.hashVersion} ${state.index}`;
      const groups = byIndex.get(key) ?? [];
      byIndex.set(key, groups);
      const group = groups.find(({ state: other }) => other.hash === state.hash);
      if (group === undefined) groups.push({ state, names: [name] });
      else group.names.push(name);
    }
  }
  const count = (groups: readonly { readonly names: readonly string[] }[]): number =>
    groups.reduce((sum, { names }) => sum + names.length, 0);
  const comparable = [...byIndex.values()].filter((groups) => count(groups) > 1);
  const [groups] = comparable.toSorted(
    (one, other) => count(other) - count(one) || (other[0]?.state.index ?? 0) - (one[0]?.state.index ?? 0),
  );
  const [largest, ...rest] = groups?.toSorted((one, other) => other.names.length - one.names.length) ?? [];
  if (largest === undefined) return undefined;
  const differing = rest.flatMap(({ names }) => names);
  const compared = new Set([...largest.names, ...differing]);
  return {
    index: largest.state.index,
    common: largest.state,
    agreeing: largest.names,
    differing,
    silent: replicas.flatMap(({ name }) => (compared.has(name) ? [] : [name])),
  };
}
