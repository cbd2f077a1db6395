// Runs each file of test/unit/ in virtual time, with seeded randomness. Computing takes no time, and a timer fires as
// soon as there is nothing else to do. So no deadline or lifetime can end because the machine is slow.

import { afterAll, vi } from "vitest";
import { VirtualTime } from "./platform/virtual-time.ts";

const uninstall = new VirtualTime().install(1);

// The files of one worker share their globals.
afterAll(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
  vi.unstubAllEnvs();
  uninstall();
});
