// A Worker that exports Halo's classes and reads through its own binding, as an application does. If it has the service
// binding HALO, it reads through that one instead.

import { bytes, Halo, type HaloBinding } from "../../client/index.ts";
import { dataSet, entryReply, keyOf } from "./shared.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/index.ts";

/** On a busy machine, storing the data set takes longer than the client's default deadline. */
const FILL_MS = 120_000;

let filled: Promise<unknown> | undefined;

interface Env {
  readonly HALO?: HaloBinding;
}

export default {
  async fetch(request, env, context): Promise<Response> {
    const { HaloEntrypoint: own } = context.exports as unknown as { HaloEntrypoint: HaloBinding };
    const halo = new Halo({ binding: env.HALO ?? own });
    const value = await halo.get(keyOf(request), bytes);
    if (value !== undefined) return entryReply(value);
    filled ??= halo.setMany(dataSet(), bytes, { deadlineMs: FILL_MS });
    await filled;
    return entryReply(await halo.get(keyOf(request), bytes));
  },
} satisfies ExportedHandler<Env>;
