// `halo-cache inspect` and `halo-cache hot-keys`: show operators the state of single keys.

import type { Command } from "commander";
import { pathOf } from "../../client/wire/headers.ts";
import type { KeyView } from "../../worker/admin/admin-schemas.ts";
import { EXIT } from "../exit.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { formatBytes, formatCount, formatDuration } from "../terminal/units.ts";

export function addKeyCommands(program: Command, start: Start): void {
  program
    .command("inspect <key>")
    .description("show a key's shard and its version on each replica")
    .action(start(inspect));
  program.command("hot-keys").description("show the most accessed keys").action(start(hotKeys));
}

async function inspect(session: Session, key: string): Promise<void> {
  const { keyViewSchema } = await import("../../worker/admin/admin-schemas.ts");
  const admin = await session.admin();
  const view = await admin.read(pathOf("/admin/v1/keys/", key), keyViewSchema, { signal: session.signal });
  const { out } = session;
  if (view.entry === null) session.exitCode = EXIT.notFound;
  if (out.isJson) return out.json(view);
  out.pairs(keyPairs(view));
  out.line();
  out.table(
    [
      { title: "REPLICA" },
      { title: "ROLE" },
      { title: "APPLIED", align: "right" },
      { title: "VERSION", align: "right" },
    ],
    view.replicas.map(({ name, role, appliedIndex, version, error }) => [
      name,
      error ?? role ?? "-",
      appliedIndex ?? "-",
      version ?? "-",
    ]),
  );
}

function keyPairs({ key, namespace, slot, shard, entry }: KeyView): (readonly [string, string])[] {
  const nowMs = Date.now();
  const where: [string, string][] = [
    ["key", key],
    ["namespace", namespace === "" ? "(default)" : namespace],
    ["owner", `shard ${shard}, slot ${slot}`],
  ];
  if (entry === null) return [...where, ["entry", "none"]];
  const { version, size, contentType, modifiedAt, staleAt, expiresAt, stale, tags, metadata, sourceVersion } = entry;
  where.push(
    ["version", sourceVersion === null ? String(version) : `${version}, source version ${sourceVersion}`],
    ["size", `${formatBytes(size)} of ${contentType}`],
    ["written", `${formatDuration(nowMs - modifiedAt)} ago`],
    ["expires", expiryText(staleAt ?? expiresAt, nowMs)],
  );
  if (stale) where.push(["stale", "yes"]);
  if (tags.length > 0) where.push(["tags", tags.join(", ")]);
  if (metadata !== null) where.push(["metadata", metadata]);
  return where;
}

function expiryText(endMs: number | null, nowMs: number): string {
  if (endMs === null) return "never";
  return endMs > nowMs ? `in ${formatDuration(endMs - nowMs)}` : `${formatDuration(nowMs - endMs)} ago`;
}

async function hotKeys(session: Session): Promise<void> {
  const { hotKeysReplySchema } = await import("../../worker/admin/admin-schemas.ts");
  const admin = await session.admin();
  const reply = await admin.read("/admin/v1/hot-keys", hotKeysReplySchema, { signal: session.signal });
  const { out } = session;
  if (out.isJson) return out.json(reply);
  if (reply.keys.length === 0) return out.note("no hot keys");
  out.table(
    [
      { title: "KEY" },
      { title: "NAMESPACE" },
      { title: "KIND" },
      { title: "SHARD", align: "right" },
      { title: "REPLICA", align: "right" },
      { title: "READS/S", align: "right" },
      { title: "WRITES/S", align: "right" },
    ],
    reply.keys.map(({ key, namespace, kind, shard, replica, readsPerSecond, writesPerSecond }) => [
      key,
      namespace,
      kind,
      shard,
      replica,
      formatCount(readsPerSecond),
      formatCount(writesPerSecond),
    ]),
  );
}
