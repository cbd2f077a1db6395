// Places the voters of a simulated shard with the algorithm that a resize uses, among candidates in random data
// centres. The voters start in the chosen data centres. So the placement search is not simulated, and round trips are
// known exactly.

import { choosePlacement, OBJECTS_PER_VOTER } from "../../routing/topology/data-centres.ts";
import type { Platform } from "../../test/simulation/platform.ts";
import { extraRoundTripMs } from "../../tools/platform/profiles.ts";
import { PLATFORM } from "./map.ts";

/** `voters`: the names of one shard's voters, the preferred leader first. */
export function placeVoters(platform: Platform, voters: readonly string[]): void {
  const options = voters.map((voter) => {
    const candidates = Array.from({ length: OBJECTS_PER_VOTER - 1 }, (_, number) => `${voter} candidate ${number}`);
    return [voter, ...candidates].map((name) => ({ voter, dataCentre: platform.dataCentreOf(name) }));
  });
  const roundTripMs = (from: string, to: string) => PLATFORM.roundTrip.p50Ms + extraRoundTripMs(PLATFORM, from, to);
  for (const { voter, dataCentre } of choosePlacement(options, roundTripMs)) platform.place(voter, dataCentre);
}
