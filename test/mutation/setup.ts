// Vitest's setup file for mutation runs, in Node and in workerd. It switches the mutant on, and reports in each test's
// metadata which mutants were executed. The instrumented code uses the global `__stryker__` for both.

import { afterEach, beforeEach, inject } from "vitest";

declare module "vitest" {
  interface ProvidedContext {
    activeMutant: string;
  }
  interface TaskMeta {
    /** Ids of the mutants that were executed during the test, and since the test before it. */
    mutants?: { readonly inTest: readonly string[]; readonly before: readonly string[] };
  }
}

interface Stryker {
  activeMutant?: string;
  /** Without a `currentTestId`, which is never set here, all executions are counted in `static`. */
  mutantCoverage?: { static: Record<string, number> };
}

const globals = globalThis as { __stryker__?: Stryker };
globals.__stryker__ ??= {};
const stryker = globals.__stryker__;
stryker.activeMutant = inject("activeMutant");

function takeExecuted(): readonly string[] {
  const coverage = stryker.mutantCoverage ?? { static: {} };
  const ids = Object.keys(coverage.static);
  coverage.static = {};
  return ids;
}

let before: readonly string[] = [];
beforeEach(() => {
  before = takeExecuted();
});
afterEach(({ task }) => {
  task.meta.mutants = { before, inTest: takeExecuted() };
});
