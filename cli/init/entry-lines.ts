// Pure. The lines that the user adds to the entry file, and the cron trigger that goes with them.
//
// Invariant: with these lines, the user's own `scheduled` handler runs exactly when it ran before.

import { type Entry, exportedHonoApp } from "../project/entry.ts";
import { KV_ENTRYPOINT } from "./replace-kv.ts";
import { ADMIN_ENTRYPOINT, ADMIN_EXPORT_LINE, CLASSES, ENTRYPOINT, HEALTH_CHECK_CRON } from "./requirements.ts";

/**
 * Halo's trigger in a Worker with a `scheduled` handler of its own: every ten minutes, in a form that users do not
 * write. So a later run can tell it from the user's triggers, and knows that the user's job must not run on it.
 */
export const SEPARATE_CRON = "3,13,23,33,43,53 * * * *";
/** The proposed path of the HTTP API in the user's Worker. */
export const BASE_PATH = "/cache";
const EXPORTS = [...CLASSES, ENTRYPOINT, ADMIN_ENTRYPOINT];
export const EXPORT_LINE = `export { ${EXPORTS.join(", ")} } from "halo-cache/worker";`;

/** Returns the trigger that starts Halo's health check. `crons`: the triggers that the environment has now. */
export function cronFor({ scheduled }: Entry, crons: readonly unknown[]): string {
  const present = [SEPARATE_CRON, HEALTH_CHECK_CRON].find((cron) => crons.includes(cron));
  return (
    present ??
    (scheduled === "halo" || (scheduled === "none" && crons.length === 0) ? HEALTH_CHECK_CRON : SEPARATE_CRON)
  );
}

/**
 * Returns the lines that the entry file still needs. `isOpen` says whether the Worker should serve the HTTP API, and
 * `servesKV` whether it should replace a KV binding.
 */
export function entryLines(
  entry: Entry,
  crons: readonly unknown[],
  isOpen: boolean,
  servesKV = false,
): readonly string[] {
  const paragraphs = [
    servesKV && !entry.exportsClasses && exportedHonoApp(entry.code) !== undefined ? NODE_TEST_LINES : [],
    servesKV ? kvLines(entry) : entry.exportsClasses ? [] : [EXPORT_LINE, "", ...CLIENT_LINES],
    entry.exportsClasses && !exportsAdmin(entry) ? ["// For `npx halo-cache`.", ADMIN_EXPORT_LINE] : [],
    scheduledLines(entry, crons),
    isOpen && entry.basePath === undefined ? MOUNT_LINES : [],
  ];
  return paragraphs.filter((lines) => lines.length > 0).flatMap((lines, at) => (at === 0 ? lines : ["", ...lines]));
}

/**
 * Whether the entry file exports HaloAdmin. Halo's own entry files, which do not import the package, always export it.
 */
function exportsAdmin({ code, isHalo }: Entry): boolean {
  const isOwnFile = isHalo && !/\bfrom\s*["']halo-cache\//.test(code);
  return (
    isOwnFile || code.includes(ADMIN_ENTRYPOINT) || /\bexport\s*\*\s*from\s*["']halo-cache\/(?:kv\/)?worker/.test(code)
  );
}

/** Returns the export that a Worker with HaloKV still needs. */
export function kvLines({ code, exportsClasses }: Entry): readonly string[] {
  const names = [...(exportsClasses ? [] : EXPORTS), KV_ENTRYPOINT];
  const isExported = new RegExp(String.raw`\b${KV_ENTRYPOINT}\b`).test(code);
  return isExported ? [] : [`export { ${names.join(", ")} } from "halo-cache/kv/worker";`];
}

const NODE_TEST_LINES: readonly string[] = [
  "// Node cannot load these lines. If your tests import this file there, put them into a second entry file:",
  "// see docs/use/migrate-from-kv.md#with-hono-or-tests-in-node",
];

const CLIENT_LINES: readonly string[] = [
  'import { Halo } from "halo-cache";',
  'import { embedded } from "halo-cache/worker";',
  "// In the `fetch` handler:",
  "const cache = new Halo({ binding: embedded });",
];

const MOUNT_LINES: readonly string[] = [
  "// The HTTP API.",
  'import { createHandler } from "halo-cache/worker";',
  `const http = createHandler({ basePath: "${BASE_PATH}" });`,
  "// At the top of the `fetch` handler:",
  `if (new URL(request.url).pathname.startsWith("${BASE_PATH}/")) return http.fetch(request, env, ctx);`,
  // Every project gets both forms, because the entry file may import its Hono application from another file.
  "// In a Hono application, uncomment this route instead, and put it before your middleware and your other routes.",
  "// In TypeScript, the application must declare its bindings, as in `new Hono<{ Bindings: Env }>()`.",
  `// app.all("${BASE_PATH}/*", (c) => http.fetch(c.req.raw, c.env, c.executionCtx));`,
];

/**
 * Returns the name under which the entry file should import "halo-cache/worker". It avoids `halo` if the file already
 * has that name, which many examples give to their client.
 */
export function importNameIn(entry: Entry): string {
  return /\b(?:const|let|function) halo\b|\bimport \{[^}]*\bhalo\b/.test(entry.code) ? "haloWorker" : "halo";
}

function scheduledLines(entry: Entry, crons: readonly unknown[]): readonly string[] {
  const cron = cronFor(entry, crons);
  const isHandled = cron === HEALTH_CHECK_CRON || entry.code.includes(cron);
  if (entry.scheduled === "halo" || (entry.scheduled === "calls-halo" && isHandled)) return [];
  const name = importNameIn(entry);
  const head = [
    "// The health check. It replaces failed replicas, and keeps voters in different data centres.",
    `import * as ${name} from "halo-cache/worker";`,
  ];
  if (entry.scheduled === "none" && crons.every((each) => each === cron)) {
    const app = exportedHonoApp(entry.code);
    return app === undefined
      ? [...head, "// In the default export:", `scheduled: ${name}.scheduled,`]
      : [
          ...head,
          `// In place of \`export default ${app}\`:`,
          `export default { fetch: ${app}.fetch, scheduled: ${name}.scheduled };`,
        ];
  }
  const call = `${name}.scheduled(controller, env, ctx)`;
  return [
    ...head,
    "// At the top of the default export's `scheduled(controller, env, ctx)` handler; add one if there is none:",
    ...(cron === HEALTH_CHECK_CRON && crons.length > 1
      ? ["// Your own job goes on to run on this trigger. If it must not, `return` the call instead."]
      : []),
    // If the user shares the trigger with Halo, the line does not return, so that the user's job still runs.
    `if (controller.cron === "${cron}") ${cron === SEPARATE_CRON ? `return ${call}` : `ctx.waitUntil(${call})`};`,
  ];
}
