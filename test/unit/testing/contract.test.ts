// The test Halo keeps the contract that real clusters keep.

import { createTestHalo } from "../../../testing/index.ts";
import { contractSuite } from "../../support/client-contract.ts";

const halo = createTestHalo();

// Runs one test at a time. Concurrent tests would share the count of `requireAssertions`, which each start resets.
contractSuite(() => ({ halo, pass: async (ms) => halo.clock.advance(ms) }), { concurrent: false });
