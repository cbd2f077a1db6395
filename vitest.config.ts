// `npm test` and `npm run test:deployment`: the tests in virtual time, and one smoke test. CONTRIBUTING.md describes the
// projects. The tests that need real time are in vitest.integration.config.ts.

import { defineConfig } from "vitest/config";

/** This only ends a test that hangs. It is far longer than any test takes at full effort on a busy machine. */
const TIMEOUT_MS = 900_000;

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
    projects: [
      // The clock comes last. Vitest reloads a setup file for each test file only if `Date.now()` has changed.
      project("unit", ["test/support/property-seed.ts", "test/support/unit-setup.ts"]),
      project("deployment"),
      project("simulation"),
      project("smoke"),
    ],
  },
});
