// The searches of exhaustive.test.ts. One more step multiplies the time of a search by three to five.

import { withLateQuiescentVote, withLateVote } from "./late-votes.ts";
import type { Configuration } from "./search.ts";

const THREE = { voters: ["a", "b", "c"], learners: [] };

export const CONFIGURATIONS: Readonly<Record<string, Configuration>> = {
  "a single voter with a learner crashes": {
    members: { voters: ["a"], learners: ["b"] },
    changes: [{ kind: "promote", id: "b" }],
    start: "restarted",
    delivery: "message",
    depth: 5,
    limits: { request: 3, write: 2, timeout: 2, crash: 2, change: 1 },
  },
  "three hibernated voters elect a leader, and crash": {
    members: THREE,
    start: "hibernated",
    delivery: "message",
    depth: 6,
    limits: { request: 1, write: 1, timeout: 2, crash: 2 },
  },
  "two candidates compete": {
    members: THREE,
    start: "hibernated",
    delivery: "exchange",
    depth: 5,
    limits: { request: 2, timeout: 2, drop: 1 },
  },
  "a quiescent leader writes beside a slow quorum read": {
    members: THREE,
    start: "quiescent",
    delivery: "message",
    depth: 6,
    limits: { write: 2, timeout: 1, drop: 1, slowRead: 1 },
  },
  "a leader with a lease is suspected": {
    members: THREE,
    start: "awake",
    delivery: "message",
    depth: 5,
    limits: { request: 1, write: 1, timeout: 1, crash: 1 },
  },
  "quiescent leaders replace each other": {
    members: THREE,
    start: "quiescent",
    delivery: "exchange",
    depth: 6,
    limits: { election: 3, write: 2 },
  },
  "leaders with leases replace each other, and crash": {
    members: THREE,
    start: "awake",
    delivery: "exchange",
    depth: 4,
    limits: { election: 2, write: 1, crash: 1 },
  },
  "the vote for the last leader of a hibernated group is late": {
    members: THREE,
    start: "hibernated",
    prepare: withLateQuiescentVote,
    delivery: "exchange",
    depth: 3,
    limits: { election: 1, request: 1, write: 2, timeout: 1, crash: 1 },
  },
  "a vote is late, and the voter with the longest log has refused": {
    members: THREE,
    start: "awake",
    prepare: withLateVote,
    delivery: "message",
    depth: 3,
    limits: { election: 1, write: 1, timeout: 1, crash: 1 },
  },
  "a voter is replaced while the leader changes": {
    members: { voters: ["a", "b", "c"], learners: ["d"] },
    changes: [
      { kind: "promote", id: "d" },
      { kind: "remove", id: "c" },
    ],
    start: "quiescent",
    delivery: "exchange",
    depth: 4,
    limits: { election: 1, change: 2 },
  },
};
