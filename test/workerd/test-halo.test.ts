// The test Halo in the Workers runtime, where applications test their Workers.

import { createTestHalo } from "../../testing/index.ts";
import { contractSuite } from "../support/client-contract.ts";

const halo = createTestHalo();

contractSuite(() => ({ halo, pass: async (ms) => halo.clock.advance(ms) }));
