// `halo-cache import`: checks the whole file, then sends one segment after another. So a file that is truncated,
// altered or of a newer format changes nothing. After an interruption, the import can be repeated from the start.

import path from "node:path";
import { sleep } from "../../client/requests/retry.ts";
import { errorOfReply, type HaloError, HaloNetworkError } from "../../client/wire/errors.ts";
import { parseBody } from "../../client/wire/json.ts";
import { type HaloResponse, readBytes } from "../../client/wire/transport.ts";
import { withoutUnchanged } from "../../common/http/problem.ts";
import { DEFAULT_NAMESPACE } from "../../common/keys/keyspace.ts";
import { isKVNamespace, KV_MIGRATION_NAMESPACE } from "../../common/keys/kv-namespace.ts";
import { type Home, homeOfCluster } from "../../routing/regions/homes.ts";
import { type ImportMode, type ImportReply, importReplySchema } from "../../worker/admin/admin-schemas.ts";
import { type EvictRules, evictRulesIn } from "../../worker/admin/backup/evict-rules.ts";
import { checked } from "../admin.ts";
import { CliError, EXIT, exitCodeOf, usageError } from "../exit.ts";
import { type Input, inputName, openInput } from "../files/input.ts";
import { type HomeRow, readHomes, selectorOf } from "../homes.ts";
import { loadEnvFiles } from "../project/env-files.ts";
import { selectedEnvironment } from "../project/environments.ts";
import { refuseViteEnvironment } from "../project/vite-environment.ts";
import { deploymentAdvice } from "../project/wrangler.ts";
import { inScope, scopeText } from "../scope.ts";
import type { Session } from "../session.ts";
import type { KeyScope } from "../shared/key-scope.ts";
import { positionAfter, type Segment, SegmentReader, select } from "../shared/segments.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { formatCount } from "../terminal/units.ts";
import { warnOfMissingKeys } from "./missing-keys.ts";
import { differingSettings, linesOf, supportedSettings, writeSettings } from "./settings.ts";
import { importBulk, isBulkFile } from "./wrangler-bulk.ts";

export interface ImportOptions {
  readonly mode: ImportMode;
  /**
   * Imports only the keys with this prefix. Without --namespace, they are those of the file's only namespace, or else of
   * the default one.
   */
  readonly prefix?: string;
  /** Whether to restore evictable values too. Default: false. */
  readonly includeEvictable?: boolean;
  /**
   * The number of segments to leave out at the start of the file, because an earlier run has imported them. Default: 0.
   */
  readonly skip?: number;
  /** The file that gets the export's settings. No value is imported then. */
  readonly settings?: string;
  /** The environment in that file. Default: CLOUDFLARE_ENV, or else its top level. */
  readonly env?: string;
}

const COUNTS = ["entries", "stored", "skipped", "expired", "evictable"] as const;
type Counts = Pick<ImportReply, (typeof COUNTS)[number]>;

/** The most attempts to send the same segment. */
const ATTEMPTS_MAX = 5;
/** The base of the pause after a failed attempt, in milliseconds. The pause doubles with each further attempt. */
const PAUSE_MS = 1_000;
const MIGRATION_LEFT_OUT =
  "the import leaves out the file's records of a migration from KV: if that migration is unfinished, follow docs/operate/restore.md#during-a-migration-from-kv before any `kv` command";
const EVICTABLE_LEFT_OUT =
  "evictable values are left out, because they may have been purged since the export: --include-evictable restores them too";
const KEYS_REMEMBERED =
  "a restore undoes no idempotency key: to replay a later write, give it a new one (docs/operate/restore.md#replay-later-writes)";

/** What the check of a file has found. The counts cover only the selected home and keys. */
interface Contents {
  readonly first: Segment;
  readonly selected: KeyScope;
  /** The homes that a file of several homes lists. */
  readonly homes: readonly Home[] | undefined;
  /** The name of the exported main home, if the file has one. */
  readonly mainHome: Home | undefined;
  readonly segments: number;
  readonly entries: number;
  /** Whether the selected home has records of a migration from KV, and the selected namespace may have its data. */
  readonly hasMigration: boolean;
}

/** Returns the home that receives the data of an exported home. */
type Route = (home: Home | undefined) => Home | undefined;

export async function importFrom(session: Session, file: string, options: ImportOptions): Promise<void> {
  const { out } = session;
  const { skip = 0, settings } = options;
  const input = await openInput(session, file);
  if (await isBulkFile(input)) return await importBulk(session, input, options);
  const contents = await checkFile(session, input, options.prefix);
  const { first, selected, segments, entries } = contents;
  const exported = supportedSettings(first.settings, (text) => out.note(text));
  if (settings !== undefined) return await importSettings(session, exported, settings, options.env);
  const route = await routeOf(session, inputName(file), contents);
  if (entries === 0) refuseEmptySelection(inputName(file), contents);
  if (skip > segments) throw usageError(`--skip is ${skip}: expected at most ${segments}, the number of segments`);
  const otherSettings = await differingSettings(session, exported);
  if (otherSettings.length > 0) {
    // The settings apply to all namespaces, so they do not belong to the restore of one.
    const advice = selected.namespace === undefined ? "--settings <file> imports them" : "the cluster keeps its own";
    out.note(`the export has different values for ${otherSettings.join(", ")}: ${advice}`);
  }
  if (contents.hasMigration) out.note(MIGRATION_LEFT_OUT);
  const plan = { ...options, selected, route, total: entries, evict: evictRulesIn(exported) };
  const { sum, keysByHome } = await sendFile(session, input, plan);
  if (sum.evictable > 0) out.note(EVICTABLE_LEFT_OUT);
  if (sum.stored > 0) out.note(KEYS_REMEMBERED);
  const restored = restoredScope(contents);
  for (const [home, keys] of keysByHome) await warnOfMissingKeys(session, home, restored, keys);
  if (out.isJson) return out.json({ file, ...restored, segments, ...sum, otherSettings });
  const counts = (["stored", "skipped", "expired"] as const).map((name) => `${formatCount(sum[name])} ${name}`);
  if (sum.evictable > 0) counts.push(`${formatCount(sum.evictable)} evictable left out`);
  out.line(`${counts.join(", ")}${inScope(restored)}`);
}

/** Returns the keys that the options select in a file that begins with `first`. */
function selectedScope({ options }: Session, prefix: string | undefined, first: Segment): KeyScope {
  if (prefix === undefined) return { namespace: options.namespace };
  return { namespace: options.namespace ?? first.namespace ?? DEFAULT_NAMESPACE, prefix };
}

/**
 * Returns the keys that both the options and the file cover. If the file has a longer prefix than the selected one, a
 * result with the selected prefix would claim keys that were not restored.
 */
function restoredScope({ selected, first }: Contents): KeyScope {
  const isFileNarrower = (first.prefix?.length ?? 0) > (selected.prefix?.length ?? 0);
  return { namespace: selected.namespace ?? first.namespace, prefix: isFileNarrower ? first.prefix : selected.prefix };
}

/** Throws if the options, and not the file, are the reason that there is no entry to import. They may be misspelt. */
function refuseEmptySelection(file: string, { selected, first }: Contents): void {
  const { namespace, prefix } = selected;
  if (prefix !== undefined) {
    const origin = `it is an export of ${scopeText(first)}`;
    throw usageError(`${file} has no key in ${scopeText(selected)}: ${origin}; nothing was sent`);
  }
  if (namespace !== undefined && namespace !== first.namespace)
    throw usageError(`${file} has no entry of the namespace "${namespace}"; nothing was sent`);
}

async function checkFile(session: Session, input: Input, prefix: string | undefined): Promise<Contents> {
  const reader = new SegmentReader();
  const found = { segments: 0, entries: 0, hasMigration: false };
  let first: Segment | undefined;
  let mainHome: Home | undefined;
  for await (const segment of reader.segments(input.read())) {
    first ??= segment;
    if (homeOfCluster(segment.cluster) === undefined) mainHome = segment.home;
    if (!isOfSelectedHome(session, reader, segment)) continue;
    found.segments += 1;
    const selected = selectedScope(session, prefix, first);
    const selectsKV = selected.namespace === undefined || isKVNamespace(selected.namespace);
    found.entries += select(segment, selected).entries;
    found.hasMigration ||= selectsKV && select(segment, { namespace: KV_MIGRATION_NAMESPACE }).entries > 0;
  }
  const fault = faultOf(reader);
  if (fault === undefined && first !== undefined)
    return { first, selected: selectedScope(session, prefix, first), homes: reader.homes, mainHome, ...found };
  throw new CliError(EXIT.failed, `malformed-import: ${inputName(input.file)}: ${fault}; nothing was sent`);
}

function faultOf({ fault, homes, last }: SegmentReader): string | undefined {
  return fault ?? (positionAfter(homes, last) === undefined ? undefined : "the export is incomplete");
}

function isOfSelectedHome({ home }: Session, { homes }: SegmentReader, segment: Segment): boolean {
  return home === undefined || homes === undefined || segment.home === home;
}

interface Plan extends ImportOptions {
  readonly selected: KeyScope;
  readonly route: Route;
  readonly total: number;
  /** The rules in the file's settings, for the segments that have none of their own. */
  readonly evict: EvictRules | undefined;
}

async function sendFile(
  session: Session,
  input: Input,
  { mode, includeEvictable = false, skip = 0, selected, route, total, evict }: Plan,
): Promise<{ sum: Counts; keysByHome: ReadonlyMap<Home | undefined, number> }> {
  const reader = new SegmentReader();
  const progress = new Progress(session.out, "entries");
  const sum = { entries: 0, stored: 0, skipped: 0, expired: 0, evictable: 0 };
  const keysByHome = new Map<Home | undefined, number>();
  // All segments share one idempotency key, because the entry of a large value finds its parts by that key.
  const common = { mode, includeEvictable, progress, idempotencyKey: crypto.randomUUID() };
  let [segments, passed, resumeAt] = [0, 0, skip];
  try {
    for await (const segment of reader.segments(input.read())) {
      if (!isOfSelectedHome(session, reader, segment)) continue;
      const { entries, isEmpty, body } = select(segment, selected, evict);
      // Sends the first and the last segment even if they are empty. The first raises the shards' versions above the
      // exported ones, and the audit event of the last says that the import is complete.
      if (segments++ >= skip && (!isEmpty || segment.begins === null || segment.next === undefined)) {
        progress.at(passed, total);
        const home = route(segment.home);
        const counts = await oneSegment(session, { ...common, body: await body(), home, resumeAt });
        keysByHome.set(home, (keysByHome.get(home) ?? 0) + counts.stored + counts.skipped);
        for (const name of COUNTS) sum[name] += counts[name];
        if (entries > 0) resumeAt = segments;
      }
      passed += entries;
    }
    progress.at(passed, total);
  } catch (error) {
    if (!session.signal.aborted) throw error;
    throw new CliError(EXIT.interrupted, incompleteAt(resumeAt));
  } finally {
    progress.end();
  }
  // Checks for a fault again, because another program may have written into the file since the first check.
  if (faultOf(reader) === undefined) return { sum, keysByHome };
  throw new CliError(EXIT.failed, `${input.file} changed during the import, which is incomplete: ${faultOf(reader)}`);
}

function incompleteAt(resumeAt: number): string {
  return `the import is incomplete; pass \`--skip ${resumeAt}\` to continue from here`;
}

async function importSettings(session: Session, exported: unknown, file: string, env: string | undefined) {
  const { out } = session;
  const isEnvFile = file.endsWith(".env");
  // Uses the environment that Wrangler will deploy, and into which the values will be imported. Both also take
  // CLOUDFLARE_ENV from the project's .env files.
  if (!isEnvFile) {
    // Checks both folders, because Halo's Worker may be in a folder beside the application that Vite builds.
    for (const config of [undefined, file]) refuseViteEnvironment({ config, env });
    loadEnvFiles(env);
  }
  const environment = isEnvFile ? env : selectedEnvironment(env, session.surroundings.environment);
  const changed = await writeSettings(exported, file, environment);
  if (out.isJson) return out.json({ file, environment, changed });
  for (const line of linesOf(changed)) out.line(printable(line));
  // The user must deploy before importing. An object that still has the old rules could evict or refuse the values.
  const deploy = isEnvFile ? "deploy it" : deploymentAdvice(path.resolve(file));
  const place = environment === undefined ? file : `the environment ${environment} of ${file}`;
  out.line(`${printable(place)} has the settings of the export: ${deploy}, then import again without --settings`);
}

/**
 * Chooses the home that receives each exported home's data. That is the same home, unless the export has a single home
 * and --home names another. Throws a usage error, before anything is sent, if the deployment lacks a home.
 */
async function routeOf(session: Session, file: string, { homes, first, mainHome }: Contents): Promise<Route> {
  const { home } = session;
  if (home !== undefined) {
    if (homes === undefined || homes.includes(home)) return () => home;
    throw usageError(`${file} has no home ${home}: expected one of ${homes.join(", ")}`);
  }
  if (first.home === undefined) return () => undefined;
  const wanted = homes ?? [first.home];
  const present = await readHomes(session);
  const missing = wanted.filter((name) => !present.some((row) => row.home === name));
  if (missing.length === 0) {
    warnOfOtherMainHome(session, mainHome, present);
    return (exported) => exported && selectorOf(present, exported);
  }
  const choice = homes === undefined ? "another home to import into" : "one home of the file";
  throw usageError(
    `${file} has data of ${missing.join(", ")}, which this deployment lacks: add that to HALO_HOME, or choose ${choice} with --home; nothing was sent`,
  );
}

function warnOfOtherMainHome({ out }: Session, exported: Home | undefined, present: readonly HomeRow[]): void {
  const main = present.find(({ isMain }) => isMain)?.home;
  if (exported === undefined || exported === main) return;
  out.note(
    `the main home is ${exported} in the export, and ${main} in this deployment: only halo.at("${exported}") will find the data of clients that named no home`,
  );
}

interface Sending {
  readonly body: Uint8Array;
  readonly home: Home | undefined;
  readonly mode: ImportMode;
  readonly includeEvictable: boolean;
  /** The segment at which another run can continue. It is never within a large value. */
  readonly resumeAt: number;
  readonly idempotencyKey: string;
  readonly progress: Progress;
}

async function oneSegment(session: Session, sending: Sending): Promise<Counts> {
  const { resumeAt } = sending;
  for (let attempt = 1; ; attempt++) {
    const found = await sendSegment(session, sending);
    if (!(found instanceof Error)) return found;
    const isTemporary = found.status === 503 || found instanceof HaloNetworkError;
    // Rethrows a permanent error of the first segment as it is. Status 507 is reported as an incomplete import instead,
    // because a part of the segment may have been stored before the space ran out.
    if (!isTemporary && resumeAt === 0 && found.status !== 507) throw found;
    if (!isTemporary || attempt === ATTEMPTS_MAX) {
      const reason = withoutUnchanged(found.message);
      throw new CliError(isTemporary ? EXIT.unavailable : exitCodeOf(found), `${reason}; ${incompleteAt(resumeAt)}`);
    }
    sending.progress.note(`retrying: ${printable(found.message)}`);
    await sleep(PAUSE_MS * 2 ** attempt, session.signal);
  }
}

/**
 * Sends one segment. Returns the counts in the cluster's reply, or the error that ended the segment. Sending a segment
 * again with the same idempotency key is safe in every mode.
 */
async function sendSegment(
  session: Session,
  { body, mode, includeEvictable, idempotencyKey, home }: Sending,
): Promise<Counts | HaloError> {
  const query = `mode=${mode}${includeEvictable ? "&include_evictable=true" : ""}`;
  let response: HaloResponse;
  try {
    response = await session.request("POST", `/admin/v1/import?${query}`, body, idempotencyKey, home);
  } catch (error) {
    if (error instanceof HaloNetworkError) return error;
    throw error;
  }
  const bytes = await readBytes(response.body);
  if (response.status !== 200) return errorOfReply(response, bytes);
  return checked(importReplySchema, "/admin/v1/import", parseBody<unknown>(bytes));
}
