// The client keeps its contract over RPC to Halo's entrypoint, from another Worker and from the one that exports it.

import { exports } from "cloudflare:workers";
import { describe } from "vitest";
import { Halo } from "../../../client/index.ts";
import type { HaloBinding } from "../../../client/transport.ts";
import { contractSuite } from "../../support/client-contract.ts";

const { HaloEntrypoint: own } = exports as unknown as {
  readonly HaloEntrypoint: HaloBinding & ((options: { readonly props: object }) => HaloBinding);
};
/** A binding of its own, as another Worker has it. */
const other = own({ props: {} });

describe.each([
  ["from another Worker", other, "rpc-"],
  ["from its own Worker", own, "own-"],
])("%s", (_, binding, prefix) => {
  const halo = new Halo({ binding });
  contractSuite(() => ({ halo, pass: (ms) => scheduler.wait(ms) }), { prefix });
});
