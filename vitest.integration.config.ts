// `npm run test:integration`: the tests that need real time. test/README.md describes the projects.

import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";
import { LONG_TIMEOUTS, TIMEOUT_MS } from "./test/support/real-time.ts";
import { BUNDLE_RULE, prebundle } from "./test/workerd/prebundle.ts";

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
  { id: "admin", sha256: "cb095ba929ff0636912f072bf6bea0bca33531c43486c2df433cd97a4c2e668d", scopes: ["admin"] },
];

/** By default, `expect.poll` gives up after one second, which a busy machine may need for one request. */
const expect = { poll: { timeout: TIMEOUT_MS } };

/** The files of test/system/ that wait for sockets or timers in real time. */
const SYSTEM_WITH_DEADLINES = [
  "test/system/{bench,cluster,container}/**/*.test.ts",
  "test/system/client/{held-bodies,network}.test.ts",
];

/**
 * The other files that face no real deadline. They run compilers or dry runs of Wrangler, or all their clusters have
 * the long timeouts of test/support/real-time.ts, and lose no replica.
 */
const WITHOUT_DEADLINES = [
  "test/browser/{access,between-requests,editor,feedback,homes,keys,maintenance,overview-and-purge}.test.ts",
  "test/cluster/{cli,cli-question,cli-transfer,client,compatibility-dates,deploy,entrypoint}.test.ts",
  "test/cluster/{gathered,kv-remote,proxy-codings,readme,tenants}.test.ts",
  "test/package/declarations.test.ts",
];

export default defineConfig({
  test: {
    // These tests face the real deadlines of the product, so only work of a low priority runs beside them.
    maxWorkers: 1,
    // Prints the log lines of failed tests only.
    silent: "passed-only",
    projects: [
      {
        test: {
          name: "parallel",
          expect,
          include: ["test/system/**/*.test.ts", ...WITHOUT_DEADLINES],
          exclude: SYSTEM_WITH_DEADLINES,
          setupFiles: ["test/support/property-seed.ts"],
          // These files use all cores. They have a group of their own, so Vitest runs no other file at the same time.
          maxWorkers: "100%",
          sequence: { groupOrder: 1 },
          // The files of a worker share their modules, which include Wrangler.
          isolate: false,
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      {
        test: {
          name: "system",
          expect,
          include: SYSTEM_WITH_DEADLINES,
          setupFiles: ["test/support/property-seed.ts"],
          isolate: false,
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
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
              modulesRules: [BUNDLE_RULE],
              r2Buckets: ["R2"],
              // Miniflare's KV, with which test/workerd/api/kv.test.ts compares Halo.
              kvNamespaces: ["KV"],
              bindings: {
                HALO_TOKEN: "token-of-the-tests",
                HALO_SHARDS: "2",
                HALO_TOKENS: JSON.stringify(scopedTokens),
                HALO_SIGNING_KEY: "signing-key-of-the-tests-0123456789",
                HALO_CORS_ORIGINS: "https://app.example.com",
                HALO_QUIESCE_MS: "500",
                ...LONG_TIMEOUTS,
              },
            },
          }),
        ],
        test: {
          name: "workerd",
          expect,
          include: ["test/workerd/**/*.test.ts"],
          // Turns the cache off. A cached test file resolves no imports, so `prebundle` would not run, and the tests
          // would use an old bundle.
          fsModuleCache: false,
          // These only end a test that hangs.
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        test: {
          name: "cluster",
          expect,
          include: ["test/cluster/**/*.test.ts"],
          exclude: WITHOUT_DEADLINES,
          // The files share their modules, and so the bundle of the Worker.
          isolate: false,
          testTimeout: 300_000,
          hookTimeout: 120_000,
        },
      },
      {
        test: {
          name: "package",
          include: ["test/package/*.test.ts"],
          exclude: WITHOUT_DEADLINES,
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      {
        test: {
          name: "browser",
          expect,
          include: ["test/browser/**/*.test.ts"],
          exclude: WITHOUT_DEADLINES,
          testTimeout: 180_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
