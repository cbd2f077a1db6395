// The test Halo keeps the contract that real clusters keep.

import { createTestHalo } from "../../../testing/index.ts";
import { contractSuite } from "../../support/client-contract.ts";

const halo = createTestHalo();

contractSuite(() => ({ halo, pass: async (ms) => halo.clock.advance(ms) }));
