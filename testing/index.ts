// The public exports for the tests of applications that use Halo.

export type { TestClock } from "./clock.ts";
export type { FaultOptions, TestFaults } from "./faults.ts";
export { createTestHalo, type TestHalo, type TestOptions } from "./test-halo.ts";
