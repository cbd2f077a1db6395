// Holds the reply to a relay's call, so that a whole write fits between the replica's read and the reply's arrival.

import type { Region } from "../../../../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../../../../routing/regions/region-distance.ts";
import type { ObjectCall } from "../../../../support/platform/deployment.ts";
import type { World } from "../../world.ts";

/** The call takes as long as one between the most distant regions. So it is no fault, and excuses nothing. */
const ROUND_TRIP_MS = 250;

/** Resolves when a call for the key arrives from a relay of the region. Without one, it gives up after a round trip. */
export function delayReplyToRelay(world: World, region: Region, key: string): Promise<unknown> {
  const arrival = Promise.withResolvers<void>();
  const observe = (call: ObjectCall) => {
    const isForKey = call.args.some((arg) => Object(arg).text?.includes(key));
    const replica = isForKey && world.objects.find(({ name }) => name === call.to);
    if (!replica || !call.from.includes(`:relay:${region}:`)) return;
    call.replyDelayMs = Math.max(0, ROUND_TRIP_MS - regionRoundTripMs(region, replica.region));
    arrival.resolve();
  };
  world.onCall.add(observe);
  return Promise.race([arrival.promise, world.sleep(ROUND_TRIP_MS)]).finally(() => world.onCall.delete(observe));
}
