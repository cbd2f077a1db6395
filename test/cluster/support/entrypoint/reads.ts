// Reads and writes keys through a binding, and returns how many calls that were.

import { Halo } from "../../../../client/index.ts";
import type { BindingOptions } from "../../../../client/requests/client-options.ts";
import { LONG_CLIENT_TIMEOUTS } from "../../../support/real-time.ts";

/** Enough calls for an edge to learn that its region has a read replica, and to ask it. */
const READS = 5;

export async function callOften(binding: BindingOptions["binding"]): Promise<number> {
  const halo = new Halo({ ...LONG_CLIENT_TIMEOUTS, binding, consistency: "eventual" });
  await halo.set("k", 1);
  // The near cache cannot answer for a new key.
  for (let read = 0; read < READS; read += 1) await halo.get(crypto.randomUUID());
  return 1 + READS;
}
