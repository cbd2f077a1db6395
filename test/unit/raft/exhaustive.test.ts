// Every order of messages, timeouts, requests and crashes in small groups of the real Raft core, up to a depth. See
// test/README.md, "Exhaustive search".

import { expect, test } from "vitest";
import { sweep } from "../../support/effort.ts";
import { CONFIGURATIONS } from "./exhaustive/configurations.ts";
import { search, startOf } from "./exhaustive/search.ts";

/** A search that ends with fewer states has lost its steps. */
const STATES_MIN = 200;

test.each(sweep(Object.entries(CONFIGURATIONS)))("every state is safe and can commit while %s", (_, configuration) => {
  const { counterexample, states } = search(configuration);
  if (counterexample !== undefined) expect.fail(counterexample);
  expect(states).toBeGreaterThan(STATES_MIN);
});

test.each(Object.entries(CONFIGURATIONS).filter(([, { prepare }]) => prepare !== undefined))(
  "a replica that is no candidate can still win while %s",
  (_, configuration) => {
    const group = startOf(configuration);
    const vote = group.messages.find(({ kind }) => kind === "vote_reply");
    if (vote === undefined) throw new Error("expected a vote under way");
    expect(group.view(vote.to)).toMatchObject({ isCandidate: false, isLeader: false });
    group.turn(vote.to, group.take(vote));
    expect(group.view(vote.to)).toMatchObject({ isLeader: true, term: vote.term });
  },
);

test("a disk that loses an acknowledged entry is found, with the shortest steps", () => {
  const { counterexample } = search({
    members: { voters: ["a"], learners: [] },
    start: "quiescent",
    delivery: "message",
    depth: 3,
    limits: { write: 1, crash: 1, diskLoss: 1 },
  });
  expect(counterexample).toMatch(/^stale read: .*\n1\. a restarts without its last entry$/);
});
