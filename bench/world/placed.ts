// What `halo-cache place` does to a simulated cluster: the same choice, among candidates with drawn data centres. The
// voters start in the chosen data centres, so their replacement is not simulated, and round trips are known exactly.

import type { Platform } from "../../test/simulation/platform.ts";
import { CANDIDATES_DEFAULT, choosePlacement } from "../../tools/cli/place/choice.ts";
import { extraRoundTripMs } from "../../tools/platform/profiles.ts";
import { PLATFORM } from "./map.ts";

/** `voters`: the names of one shard's voters, the preferred leader first. */
export function placeVoters(platform: Platform, voters: readonly string[]): void {
  const options = voters.map((voter) => {
    const candidates = Array.from({ length: CANDIDATES_DEFAULT }, (_, number) => `${voter} candidate ${number}`);
    return [voter, ...candidates].map((name) => ({ voter, dataCentre: platform.dataCentreOf(name) }));
  });
  const roundTripMs = (from: string, to: string) => PLATFORM.roundTrip.p50Ms + extraRoundTripMs(PLATFORM, from, to);
  for (const { voter, dataCentre } of choosePlacement(options, roundTripMs)) platform.place(voter, dataCentre);
}
