// Known mistakes about the standby and the loss of a home, each as a change of one snippet of production code (see
// mutate.ts).

import type { Mutant } from "./mutate.ts";

const STANDBY = "durable/raft/read-replicas/standby.ts";
const TAKEOVER = "durable/shard/read-replicas/takeover.ts";

export const LOST_HOME_MUTANTS: readonly Mutant[] = [
  {
    name: "standby-visited-for-ever",
    mistake: "a visit that has delivered everything sets the alarm for another one",
    file: "durable/shard/read-replicas/standby-keeper.ts",
    find: "return core.standbyIndex >= upTo;",
    replace: "return core.standbyIndex > upTo;",
    workload: "standby",
  },
  {
    name: "recovery-without-a-fence",
    mistake: "an object of a lost home that returns goes on with the topology that it has stored",
    file: "routing/topology/incarnation.ts",
    find: "stored?.cluster === bootstrap.cluster && stored.epoch >= bootstrap.epoch;",
    replace: "stored?.cluster === bootstrap.cluster;",
    workload: "lost_home",
  },
  {
    name: "versions-of-a-lost-home-again",
    mistake: "a new home gives versions and lock tokens that the lost one may have given already",
    file: TAKEOVER,
    find: "const revision = continuedIn(incarnation, state.revision);",
    replace: "const revision = state.revision;",
    workload: "lost_home",
  },
  {
    name: "empty-replicas-begin-an-era",
    mistake: "the replicas of a new home vote before one of them has the copy, and elect a leader without data",
    file: "durable/shard/ownership.ts",
    find: "const isBootstrap = since === createdIn && members.every((member) => placedIn(member) === createdIn);",
    replace: "const isBootstrap = since >= createdIn;",
    workload: "lost_home",
  },
  {
    name: "standby-stores-later",
    mistake: "the standby says that it has kept what it has only in memory",
    file: "durable/shard/shard-replica.ts",
    find: 'if (message.kind === "keep") this.#checkpoints.keep(message.entries);',
    replace: "",
    workload: "lost_home",
  },
  {
    name: "copy-without-its-log",
    mistake: "a standby hands over its checkpoint without the entries that it has stored since",
    file: TAKEOVER,
    find: 'if (kind === "batch") store.apply(decodeBatch(data));',
    replace: "",
    workload: "lost_home",
  },
  {
    name: "standby-claims-what-it-lacks",
    mistake: "a standby that lacks earlier entries says that it has all that it was told",
    file: STANDBY,
    find: 'kind: "kept", to: message.from, term: replica.term, index: log.lastIndex',
    replace: 'kind: "kept", to: message.from, term: replica.term, index: message.prevIndex + message.entries.length',
    workload: "lost_home",
  },
];
