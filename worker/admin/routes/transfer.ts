// GET /admin/v1/export writes all data of users to a file. POST /admin/v1/import stores such a file, in this cluster or
// another. The format is in ../backup/format.ts. GET /admin/v1/settings returns the settings in such a file.

import { type Parsed, type Problem, type ProblemSlug, parsed, problem } from "../../../common/http/problem.ts";
import { ALL_NAMESPACES, DEFAULT_NAMESPACE } from "../../../common/keys/keyspace.ts";
import { portableSettings } from "../../../settings/portable.ts";
import type { Variables } from "../../../settings/read.ts";
import type { AccessDeps } from "../../audit/audit.ts";
import { parseNamespace } from "../../http/namespace.ts";
import { NO_MEMORY, type RequestMemory } from "../../memory/request-memory.ts";
import { BodyReader } from "../../memory/streams.ts";
import { jsonReply, problemReply, refusalReply } from "../../router/replies.ts";
import { requestIdOf } from "../../v1/kv/idempotency.ts";
import type { WaitUntil } from "../../v1/kv/kv-context.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { exportQuerySchema, type ImportReply, importQuerySchema } from "../admin-schemas.ts";
import { decodeExportCursor, type ExportScope } from "../backup/export-cursor.ts";
import { type ExporterDeps, exportSegment, readExportPage } from "../backup/exporter.ts";
import { Importer, type ImporterDeps } from "../backup/importer.ts";

export const EXPORT_PATH = "/admin/v1/export";
export const IMPORT_PATH = "/admin/v1/import";
export const SETTINGS_PATH = "/admin/v1/settings";

/** The memory of an export: a page of 4 MiB, the lines of a block for its digest, and a part. */
const EXPORT_MEMORY_BYTES = 8 * 1024 * 1024;
/** The memory of an import: a block as bytes, as text and as values, and the parts of an upload. */
const IMPORT_MEMORY_BYTES = 10 * 1024 * 1024;

export interface TransferDeps extends Omit<ImporterDeps, "client">, AccessDeps {
  /** The unguarded client: administrators may access all namespaces and keys. */
  readonly whole: ImporterDeps["client"] & ExporterDeps["client"];
  readonly memory: RequestMemory;
  /** Name of this cluster. */
  readonly cluster: string;
  readonly bookmarkTag: string;
  /** The unparsed settings. Absent: all have their defaults. */
  readonly variables?: Variables | undefined;
}

/** Problems that are in the file itself, so that sending it again does not help. */
const OF_THE_FILE: ReadonlySet<string> = new Set(["malformed-import", "unsupported-import"] satisfies ProblemSlug[]);

export function handleSettings({ variables = {} }: TransferDeps, request: Request): Response {
  const query = readQuery(request.url, noQuerySchema);
  return query.ok ? jsonReply(portableSettings(variables), {}) : problemReply(query.problem);
}

export async function handleExport(deps: TransferDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, exportQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { cursor } = query.value;
  const namespace = namespaceOf(query.value.namespace);
  if (!namespace.ok) return problemReply(namespace.problem);
  const scope: ExportScope = { cluster: deps.bookmarkTag, namespace: namespace.value };
  const start = cursor === undefined ? parsed(undefined) : decodeExportCursor(scope, cursor);
  if (!start.ok) return problemReply(start.problem);
  if (!(await deps.memory.reserve("reply", EXPORT_MEMORY_BYTES))) return problemReply(NO_MEMORY);
  const first = await readExportPage(deps.whole, scope, start.value);
  if (first.status !== "ok") {
    deps.memory.settle("reply", 0);
    return refusalReply(first);
  }
  // An export changes nothing, but it is audited because it reads everything.
  await deps.audit(deps.principal, "export", query.value.namespace ?? ALL_NAMESPACES, { cursor: cursor ?? null }, "ok");
  const { cluster } = deps;
  const lines = exportSegment(
    { client: deps.whole, now: deps.now },
    { scope, cluster, start: start.value, cursor: cursor ?? null, settings: portableSettings(deps.variables ?? {}) },
    first,
  );
  return new Response(streamOf(lines), {
    headers: {
      "Content-Type": "application/x-ndjson",
      "Content-Disposition": `attachment; filename="halo-${cluster}.ndjson"`,
      "Cache-Control": "no-store",
      "X-Content-Type-Options": "nosniff",
    },
  });
}

/** Streams the lines. Reads the next line only when the client has taken the last one. */
function streamOf(lines: AsyncGenerator<Uint8Array>) {
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const line = await lines.next();
        if (line.done === true) controller.close();
        else controller.enqueue(line.value);
      },
      async cancel() {
        await lines.return(undefined);
      },
    },
    { highWaterMark: 0 },
  );
}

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

export async function handleImport(deps: TransferDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const query = readQuery(request.url, importQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { mode = "if-absent", resume } = query.value;
  const { body } = request;
  if (body === null) return problemReply(problem("malformed-import", "the body is empty; expected an export"));
  const id = await requestIdOf(request.headers, [deps.principal.id, mode]);
  if (!id.ok) return problemReply(id.problem);
  if (!(await deps.memory.reserve("body", IMPORT_MEMORY_BYTES))) return problemReply(NO_MEMORY);
  const reader = new BodyReader(deps.memory, body);
  const importer = new Importer({ ...deps, client: deps.whole }, { mode, resume, id: id.value });
  const done = importer.run(fileOf(reader)).then(async (failure) => {
    const { confirmed: _, ...counts } = importer.progress;
    await deps.audit(deps.principal, "import", mode, counts, failure?.slug ?? "ok");
    return failure;
  });
  waitUntil(done);
  const failure = await done.finally(() => reader.leaveRest());
  const { confirmed, ...reply } = importer.progress;
  if (failure === undefined) return jsonReply(reply satisfies ImportReply, {});
  return incomplete(failure, reply, confirmed);
}

/** The reply to an import that stopped early. It says what was stored and where to resume. */
function incomplete({ slug, detail }: Problem, progress: ImportReply, resume: string | undefined): Response {
  const members = { ...progress, resume: resume ?? null };
  if (OF_THE_FILE.has(slug) || slug === "storage-full") return problemReply(problem(slug, detail), {}, members);
  const found = problem("import-incomplete", `${slug}: ${detail}`);
  return problemReply(found, { "Retry-After": "5" }, members);
}

function namespaceOf(text: string | undefined): Parsed<string> {
  if (text === undefined) return parsed(ALL_NAMESPACES);
  return text === DEFAULT_NAMESPACE ? parsed(DEFAULT_NAMESPACE) : parseNamespace(text);
}
