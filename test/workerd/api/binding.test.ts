// The client keeps its contract over both ways to Halo's entrypoint: by RPC, as for other Workers, and directly, as for
// the Worker that exports the entrypoint.

import { exports } from "cloudflare:workers";
import { setTimeout } from "node:timers/promises";
import { beforeAll, describe, expect, test } from "vitest";
import { Halo } from "../../../client/index.ts";
import { type HaloBinding, SHORTCUT } from "../../../client/transport.ts";
import { contractSuite } from "../../support/client-contract.ts";

const { HaloEntrypoint: own } = exports as unknown as {
  readonly HaloEntrypoint: HaloBinding & ((options: { readonly props: object }) => HaloBinding);
};
/** A binding of its own, as another Worker has it. */
const other = own({ props: {} });

/** The first call to each route loads its modules, which can take longer than the client's default deadline. */
const START_MS = 60_000;

beforeAll(async () => {
  const halo = new Halo({ binding: other, attemptMs: START_MS, deadlineMs: START_MS });
  await halo.get("k");
  await halo.count();
}, START_MS);

test("after the first call, the Worker's own binding has the shortcut, and no other binding has it", () => {
  expect(SHORTCUT in own).toBe(true);
  expect(SHORTCUT in other).toBe(false);
  expect(SHORTCUT in own({ props: {} })).toBe(false);
});

describe.each([
  ["by RPC", other, "rpc-"],
  ["directly", own, "direct-"],
])("%s", (_, binding, prefix) => {
  const halo = new Halo({ binding });
  contractSuite(() => ({ halo, pass: (ms) => setTimeout(ms) }), { prefix });
});
