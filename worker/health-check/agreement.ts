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
  const reports = replicas.flatMap(({ name, states }) => states.map((state) => ({ name, state })));
  const [compared = []] = [...Map.groupBy(reports, ({ state }) => `${state.hashVersion} ${state.index}`).values()]
    .filter(({ length }) => length > 1)
    .sort((one, other) => other.length - one.length || (other[0]?.state.index ?? 0) - (one[0]?.state.index ?? 0));
  const byHash = [...Map.groupBy(compared, ({ state }) => state.hash).values()];
  const [largest = [], ...rest] = byHash.sort((one, other) => other.length - one.length);
  const common = largest[0]?.state;
  if (common === undefined) return undefined;
  return {
    index: common.index,
    common,
    agreeing: largest.map(({ name }) => name),
    differing: rest.flat().map(({ name }) => name),
    silent: replicas.map(({ name }) => name).filter((name) => !compared.some((report) => report.name === name)),
  };
}
