// The kinds of test, as listed in CONTRIBUTING.md. test/run.ts says which of them `npm test` runs, and which
// `npm run test:slow`.

import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";
import { prebundle } from "./test/workerd/prebundle.ts";

/**
 * Tokens for the tests in workerd, as hashes, like in a deployment. Each token is `halo_<id>_` and 32 times the letter
 * s.
 */
const scopedTokens = [
  {
    id: "limited",
    sha256: "8f0a8fd35b43a77769598090cc414dfccd5e3e2eed77b0eaf2fe72f8a45ad7e5",
    scopes: ["read", "write", "purge"],
    prefixes: ["mine/"],
  },
  {
    id: "daily",
    sha256: "05d346fa3ce8eb5486ea4e2d0144c6dbf8e858bcccd361dfc3e790c941c54a78",
    scopes: ["read"],
    quotaPerDay: 3,
  },
  { id: "admin", sha256: "cb095ba929ff0636912f072bf6bea0bca33531c43486c2df433cd97a4c2e668d", scopes: ["admin"] },
];

/** By default, `expect.poll` gives up after one second, which a busy machine may need for one request. */
const expect = { poll: { timeout: 30_000 } };

export default defineConfig({
  test: {
    // By default, vitest leaves one core free. On a machine with two cores that is half, and most tests in workerd only
    // wait.
    maxWorkers: "100%",
    // Prints the log lines of failed tests only.
    silent: "passed-only",
    projects: [
      {
        test: {
          name: "unit",
          include: ["test/unit/**/*.test.ts"],
          setupFiles: ["test/support/property-seed.ts", "test/support/instant-digest.ts"],
          environment: "node",
          // The files share their modules. Loading them anew for each file takes longer than most tests.
          isolate: false,
          // On a busy machine, a property test with hundreds of runs may take longer than vitest's default of 5 s.
          testTimeout: 120_000,
        },
      },
      {
        test: {
          name: "deployment",
          include: ["test/deployment/*.test.ts"],
          environment: "node",
          // The files share the bundle of the Worker.
          isolate: false,
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      {
        test: {
          name: "simulation",
          include: ["test/simulation/**/*.test.ts"],
          environment: "node",
          testTimeout: 300_000,
        },
      },
      {
        test: { name: "smoke", include: ["test/smoke/*.test.ts"], environment: "node", testTimeout: 180_000 },
      },
      {
        plugins: [
          prebundle(),
          cloudflareTest({
            // A verbose runtime prints every error that crosses an RPC call as "uncaught exception", even if the caller
            // expects it.
            verbose: false,
            main: "./test/workerd/worker.ts",
            wrangler: { configPath: "./wrangler.toml" },
            miniflare: {
              d1Databases: ["DB"],
              // Miniflare's KV, with which test/workerd/api/kv.test.ts compares Halo.
              kvNamespaces: ["KV"],
              bindings: {
                HALO_TOKEN: "token-of-the-tests",
                HALO_SHARDS: "4",
                HALO_TOKENS: JSON.stringify(scopedTokens),
                HALO_SIGNING_KEY: "signing-key-of-the-tests-0123456789",
                HALO_CORS_ORIGINS: "https://app.example.com",
                HALO_QUIESCE_MS: "500",
                HALO_HOT_KEY_PER_SECOND: "20",
                HALO_SLOW_MS: "1",
              },
            },
          }),
        ],
        test: {
          name: "workerd",
          expect,
          include: ["test/workerd/**/*.test.ts"],
          // A cached test file resolves no imports, so `prebundle` would not run, and the tests would use an old bundle.
          fsModuleCache: false,
          // These only end a test that hangs. The longest one takes 12 s beside the other tests.
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        test: {
          name: "cluster",
          expect,
          include: ["test/cluster/**/*.test.ts"],
          environment: "node",
          fileParallelism: false,
          // The files share their modules, and so the bundle of the Worker.
          isolate: false,
          // Vitest refuses a run of several projects if one group has different numbers of workers.
          sequence: { groupOrder: 1 },
          testTimeout: 300_000,
          hookTimeout: 120_000,
        },
      },
      {
        test: {
          name: "package",
          include: ["test/package/*.test.ts"],
          environment: "node",
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      {
        test: {
          name: "browser",
          expect,
          include: ["test/browser/**/*.test.ts"],
          environment: "node",
          fileParallelism: false,
          testTimeout: 180_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
