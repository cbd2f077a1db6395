// `npm test` and `npm run test:deployment`: the tests in virtual time, and one smoke test. test/README.md describes the
// projects. The tests that need real time are in vitest.integration.config.ts.

import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** This only ends a test that hangs. In the gate, a deployment test may get no core while integration tests need both. */
const TIMEOUT_MS = 1_800_000;

/** At full effort, this file takes half of the time of the whole run. */
const LONGEST_FILE = "test/deployment/simulation/simulation.test.ts";

/**
 * Starts LONGEST_FILE first. Vitest orders new files by their size, so that file would otherwise start late, and still
 * run when the other cores are idle.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification) => (moduleId.endsWith(LONGEST_FILE) ? 0 : 1);
    return (await super.sort(files)).toSorted((one, other) => rank(one) - rank(other));
  }
}

function project(name: string, setupFiles: string[] = []) {
  return {
    test: {
      name,
      include: [`test/${name}/**/*.test.ts`],
      setupFiles,
      // Fails a test that asserts nothing, such as a property whose inputs never reach its case.
      expect: { requireAssertions: name !== "deployment" },
      // The files of a worker share their modules. Loading them anew for each file takes longer than most tests.
      isolate: false,
      // Node runs the sources directly. Vite's module runner would make every use of an import a call of a getter.
      experimental: { viteModuleRunner: false, nodeLoader: false },
      testTimeout: TIMEOUT_MS,
      hookTimeout: TIMEOUT_MS,
    },
  };
}

export default defineConfig({
  test: {
    // By default, Vitest leaves one core free, which is half of a machine with two cores.
    maxWorkers: "100%",
    // Prints the log lines of failed tests only.
    silent: "passed-only",
    // Sets no sequencer if `--sequence.shuffle` is given, because Vitest would then ignore that option.
    sequence: process.argv.some((arg) => arg.startsWith("--sequence.shuffle")) ? {} : { sequencer: LongestFirst },
    projects: [
      // unit-setup.ts replaces the clock, so it must come last. Vitest reloads a setup file for each test file only if
      // `Date.now()` has changed.
      project("unit", ["test/support/property-seed.ts", "test/support/unit-setup.ts"]),
      project("deployment"),
      project("simulation"),
      project("smoke"),
    ],
  },
});
