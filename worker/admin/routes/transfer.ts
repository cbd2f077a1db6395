// GET /admin/v1/export writes all data of users to a file. POST /admin/v1/import stores such a file, in this cluster or
// another. The format is in ../backup/format.ts. GET /admin/v1/settings returns the settings in such a file.

import {
  type Parsed,
  type Problem,
  type ProblemSlug,
  parsed,
  problem,
  refused,
  withoutUnchanged,
} from "../../../common/http/problem.ts";
import { ALL_NAMESPACES, DEFAULT_NAMESPACE } from "../../../common/keys/keyspace.ts";
import { backupPrefixProblem } from "../../../common/keys/purge-prefix.ts";
import { NO_NAMESPACES } from "../../../settings/namespace-settings.ts";
import { portableSettings } from "../../../settings/portable.ts";
import { parseNamespace } from "../../http/namespace.ts";
import { NO_MEMORY } from "../../memory/request-memory.ts";
import { BodyReader } from "../../memory/streams.ts";
import { jsonReply, orThrow, problemReply, refusalReply, uncachedReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { SHARD_PROBLEMS } from "../../router/route-problems.ts";
import { requestIdOf } from "../../v1/kv/idempotency.ts";
import type { CursorScope } from "../../v1/schemas/cursor.ts";
import { exportQuerySchema, type ImportReply, importQuerySchema, importReplySchema } from "../admin-schemas.ts";
import { decodeExportCursor, exportSegment } from "../backup/exporter.ts";
import { settingsSchema } from "../backup/format.ts";
import { Importer } from "../backup/importer.ts";

/** The memory of an export: the largest value or part as bytes, as text, and twice as encoded text. */
const EXPORT_MEMORY_BYTES = 8 * 1024 * 1024;
/** The memory of an import: a segment as bytes, as text and as values. */
const IMPORT_MEMORY_BYTES = 10 * 1024 * 1024;

/** Problems that are in the file itself, so that sending it again does not help. */
const OF_THE_FILE: ReadonlySet<string> = new Set(["malformed-import", "unsupported-import"] satisfies ProblemSlug[]);

export const backupRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/export",
    id: "export",
    summary: "Exports one segment of the keys and values, in a format that any cluster can import.",
    scope: "admin",
    // An export changes nothing, but it reads everything. Any request may be its first, because a cursor has no secret.
    auditsEachRequest: true,
    query: exportQuerySchema,
    responses: {
      200: {
        description: "The body is newline-delimited JSON. Its last line says whether more segments follow.",
        body: "lines",
        headers: ["Content-Disposition"],
      },
    },
    problems: [...SHARD_PROBLEMS, "malformed-namespace", "malformed-cursor"],
    async handler(c) {
      const { deps } = c.var;
      const { cursor, namespace: requested, prefix } = c.req.valid("query");
      // The event leaves out the cursor, because it contains a key.
      c.set("audited", {
        target: requested ?? ALL_NAMESPACES,
        detail: { ...(prefix !== undefined && { prefix }), ...(cursor !== undefined && { hasCursor: true }) },
      });
      const namespace = orThrow(namespaceOf(requested));
      const scope: CursorScope = { cluster: deps.clusterTag, namespace, prefix: orThrow(prefixOf(prefix, namespace)) };
      const start = orThrow(decodeExportCursor(scope, cursor));
      if (!(await deps.memory.reserve("reply", EXPORT_MEMORY_BYTES))) return problemReply(NO_MEMORY);
      const { cluster } = deps;
      const settings = portableSettings(deps.variables ?? {});
      const namespaces = deps.settings.HALO_NAMESPACES ?? NO_NAMESPACES;
      const segment = await exportSegment(
        { client: deps.unguarded, now: deps.now, unlistedMain: () => c.env.homes.unlistedMain },
        { scope, cluster, deployment: deps.deploymentTag?.(), home: c.var.home, start, settings, namespaces },
      );
      deps.memory.settle("reply", segment instanceof Uint8Array ? segment.byteLength : 0);
      if (!(segment instanceof Uint8Array)) return refusalReply(segment);
      const attachment = { "Content-Disposition": `attachment; filename="halo-${cluster}.ndjson"` };
      return uncachedReply(segment, "application/x-ndjson", attachment);
    },
  }),
  route({
    method: "POST",
    path: "/admin/v1/import",
    id: "import",
    summary: "Imports segments of an export file. Repeating an import is safe.",
    scope: "admin",
    auditsEachRequest: true,
    headers: ["Idempotency-Key"],
    query: importQuerySchema,
    body: { schema: "lines" },
    responses: { 200: { description: "All segments in the body were imported.", body: importReplySchema } },
    problems: [
      "malformed-import",
      "unsupported-import",
      "import-incomplete",
      "storage-full",
      "plan-quota-exceeded",
      "overloaded",
    ],
    async handler(c) {
      const { deps } = c.var;
      const { mode = "if-absent", resume, include_evictable } = c.req.valid("query");
      c.set("audited", { target: mode });
      const { body } = c.req.raw;
      if (body === null) return problemReply(problem("malformed-import", "the body is empty; expected an export"));
      const id = orThrow(await requestIdOf(c.req.raw.headers, [deps.principal.id, mode]));
      if (!(await deps.memory.reserve("body", IMPORT_MEMORY_BYTES))) return problemReply(NO_MEMORY);
      const reader = new BodyReader(deps.memory, body);
      const namespaces = deps.settings.HALO_NAMESPACES ?? NO_NAMESPACES;
      const importer = new Importer(
        { ...deps, client: deps.unguarded, shards: deps.topology.view.shards.length, namespaces },
        { mode, includesEvictable: include_evictable === "true", resume, id },
      );
      let failure: Problem | undefined;
      try {
        failure = await importer.run(fileOf(reader));
      } finally {
        const { confirmed: _, ...detail } = importer.progress;
        c.set("audited", { target: mode, detail, ...(failure && { outcome: failure.slug }) });
        reader.leaveRest();
      }
      const { confirmed, ...reply } = importer.progress;
      if (failure === undefined) return jsonReply(reply satisfies ImportReply, {});
      return incomplete(failure, reply, confirmed);
    },
  }),
  route({
    method: "GET",
    path: "/admin/v1/settings",
    id: "readSettings",
    summary: "Returns the settings that an export includes.",
    scope: "admin",
    needsNoHome: true,
    responses: {
      200: { description: "The body contains the settings that differ from their defaults.", body: settingsSchema },
    },
    handler: (c) => jsonReply(portableSettings(c.var.deps.variables ?? {})),
  }),
];

/** The body of an import. The stream fails if the client stalls. */
function fileOf(reader: BodyReader) {
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const read = await reader.read();
        if (!read.ok) controller.error(new Error(read.problem.detail));
        else if (read.value === undefined) controller.close();
        else controller.enqueue(read.value);
      },
    },
    { highWaterMark: 0 },
  );
}

/** The reply to an import that stopped early. It says what was stored and where to resume. */
function incomplete(failure: Problem, progress: ImportReply, resume: string | undefined): Response {
  const { slug } = failure;
  const detail = OF_THE_FILE.has(slug) ? failure.detail : withoutUnchanged(failure.detail);
  const members = { ...progress, resume: resume ?? null };
  if (OF_THE_FILE.has(slug) || ["storage-full", "plan-quota-exceeded", "platform-limit"].includes(slug))
    return problemReply(problem(slug, detail), {}, members);
  const found = problem("import-incomplete", `${slug}: ${detail}`);
  return problemReply(found, { "Retry-After": "5" }, members);
}

/** Refuses a prefix without a namespace, because a listing of all namespaces would ignore it. */
function prefixOf(text: string | undefined, namespace: string): Parsed<string> {
  if (text === undefined) return parsed("");
  const found = namespace === ALL_NAMESPACES ? "expected a namespace with it" : backupPrefixProblem(text);
  return found === undefined ? parsed(text) : refused("malformed-query", `prefix: ${found}`);
}

function namespaceOf(text: string | undefined): Parsed<string> {
  if (text === undefined) return parsed(ALL_NAMESPACES);
  return text === DEFAULT_NAMESPACE ? parsed(DEFAULT_NAMESPACE) : parseNamespace(text);
}
