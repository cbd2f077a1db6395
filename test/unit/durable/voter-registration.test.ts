import { expect, test } from "vitest";
import { isInitialVoter, registrationOutcome } from "../../../durable/wire/voter-registration.ts";
import { candidateGeneration } from "../../../routing/topology/candidate.ts";

const INITIAL = { generation: 1 };

/** In these sets of registrars, bit 0 is the Directory, and the other bits are the peers that still exist. */
function admittingSets(peers: number, since: number, ofDirectory: "accepted" | "unknown"): readonly number[] {
  return Array.from({ length: 2 ** (peers + 1) }, (_, set) => set).filter((set) => {
    const answers = Array.from({ length: peers }, (_, at) => (set & (2 << at) ? ("accepted" as const) : undefined));
    const directory = set & 1 ? ofDirectory : undefined;
    return registrationOutcome({ since }, INITIAL, { directory, peers: answers }) === "registered";
  });
}

test.for([2, 4])("two sets that admit a voter with %i peers share a registrar that still has its record", (peers) => {
  const withRecords = (left: number, since: number) => [
    ...admittingSets(left, since, "accepted"),
    ...admittingSets(left, since, "unknown").map((set) => set & ~1),
  ];
  const afterChanges = Array.from({ length: peers + 1 }, (_, left) => withRecords(left, 1)).flat();
  const all = [...withRecords(peers, 0), ...afterChanges];
  expect(all.length).toBeGreaterThan(0);
  expect(all.filter((one) => all.some((other) => (one & other) === 0))).toEqual([]);
});

test("no voter is admitted while the Directory is silent", () => {
  expect(registrationOutcome({}, INITIAL, { directory: undefined, peers: [] })).toBeUndefined();
  const answers = { directory: undefined, peers: ["accepted", "accepted"] } as const;
  expect(registrationOutcome({}, INITIAL, answers)).toBeUndefined();
  expect(registrationOutcome({ since: 1 }, { generation: 2 }, answers)).toBeUndefined();
});

test("a candidate is an initial voter only if it is older than its shard", () => {
  const areInitial = [3, 4, 5].map((epoch) =>
    isInitialVoter({ createdIn: 5 }, { generation: candidateGeneration(epoch, 0) }),
  );
  expect(areInitial).toEqual([true, true, false]);
});
