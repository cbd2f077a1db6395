// Pure. Encodes, decodes, checks and measures mutations. For mutations of keys, the table of commands does most of the
// work (commands/). Mutations that move slots are in move-codec.ts, all others here.
//
//   [number of the kind, slot, key, header, …fields]      on a key
//   [number of the kind, …fields]                         of the shard itself

import { DEFAULT_NAMESPACE, NAMESPACE_PATTERN } from "../../common/keys/keyspace.ts";
import { RECLAIM_ROWS_MAX } from "../../common/keys/limits.ts";
import { boolean, count, type Field, flag, isObject, isText, keyText, listOf, optional, Row } from "./codec/fields.ts";
import {
  asArray,
  asCount,
  asString,
  MalformedBytesError,
  UnknownCodecVersionError,
  type Wire,
} from "./codec/framing.ts";
import { keyLengthProblem, owner, requestId, tagField } from "./codec/header.ts";
import { isSlotKind, RECORDS, slotMutationFromWire, slotMutationToWire } from "./codec/move-codec.ts";
import type { ForgetOutcomesMutation, ForgetPurgesMutation, Mutation, PurgeMutation, PurgeScope } from "./command.ts";
import { keyedBytes, keyedFromWire, keyedProblem, keyedToWire, unknownKindProblem } from "./commands/command.ts";
import type { ReclaimMutation } from "./commands/reclaim.ts";
import { COMMANDS, commandOf, type KeyMutation } from "./commands/table.ts";
import { entryBytes, idempotencyRecordBytes, MUTATION_OVERHEAD_BYTES, removalBytes } from "./sizes.ts";
import { STEPS } from "./transactions/steps.ts";

const SCOPES = ["tag", "prefix", "locks"] as const;
const anyText = keyText((name, value) => (isText(value) ? undefined : `${name}: expected well-formed Unicode text`));

const scope: Field<PurgeScope> = {
  toWire: (value) => [SCOPES.indexOf(value.kind), value.namespace, anyText.toWire(nameIn(value))],
  fromWire(name, wire) {
    const [kind, namespace, text] = asArray(name, wire);
    const found = SCOPES[asCount("kind", kind)];
    if (found === undefined) throw new UnknownCodecVersionError(`${name}: unknown kind ${kind}`);
    const named = anyText.fromWire(name, text);
    const at = { namespace: asString("namespace", namespace) };
    if (found === "locks") return { kind: found, ...at };
    return found === "tag" ? { kind: found, ...at, tag: named } : { kind: found, ...at, prefix: named };
  },
  problemOf: (_name, value) => scopeProblem(value),
  bytesOf: (value) => value.namespace.length + anyText.bytesOf(nameIn(value)),
};

function nameIn(value: PurgeScope): string {
  if (value.kind === "locks") return "";
  return value.kind === "tag" ? value.tag : value.prefix;
}

/** Checks the scope of a purge. A scan uses a scope of kind `prefix`, too. */
export function scopeProblem(given: unknown): string | undefined {
  if (!isObject(given) || !SCOPES.some((kind) => kind === given.kind))
    return 'scope: expected one of kind "tag", "prefix" or "locks"';
  const { namespace, tag, prefix } = given;
  const isName =
    typeof namespace === "string" && (namespace === DEFAULT_NAMESPACE || NAMESPACE_PATTERN.test(namespace));
  if (!isName) return "namespace: expected lower-case letters, digits, dots, underscores and hyphens, up to 64";
  if (given.kind === "locks") return undefined;
  if (given.kind === "tag") return tagField.problemOf("tag", tag);
  return anyText.problemOf("prefix", prefix) ?? keyLengthProblem("prefix", String(prefix), 0);
}

/** Number of bytes for a row's slot and version, and for length fields. */
const ROW_OVERHEAD_BYTES = 24;
const reclaimed = new Row<ReclaimMutation["rows"][number]>({ slot: count(), key: anyText, version: count() });

const attempt = optional(new Row({ id: requestId, round: count() }));

type OwnFields<M> = Row<Omit<M, "kind" | "idempotency">>;
/** Kinds of mutations that only a leader creates. Clients cannot send them. Their numbers are never reused. */
const OWN = {
  ...STEPS,
  purge: { number: 9, fields: new Row({ scope, isSoft: boolean, owner, attempt }) as OwnFields<PurgeMutation> },
  reclaim: {
    number: 10,
    fields: new Row({
      rows: listOf(reclaimed, RECLAIM_ROWS_MAX, ROW_OVERHEAD_BYTES),
      evicts: flag,
      softens: flag,
    }) as OwnFields<ReclaimMutation>,
  },
  forget_purges: { number: 11, fields: new Row({ revision: count() }) as OwnFields<ForgetPurgesMutation> },
  forget_outcomes: {
    number: 24,
    fields: new Row({ bytesMax: count(), namespace: optional(anyText) }) as OwnFields<ForgetOutcomesMutation>,
  },
};

interface Own {
  readonly number: number;
  readonly fields: Row<object>;
}

function ownOf(kind: string): Own | undefined {
  return Object.hasOwn(OWN, kind) ? (OWN[kind as keyof typeof OWN] as unknown as Own) : undefined;
}

export function mutationToWire(mutation: Mutation): Wire {
  const own = ownOf(mutation.kind);
  if (own !== undefined) return [own.number, ...own.fields.toWire(mutation)];
  const command = commandOf(mutation.kind);
  if (command !== undefined) return keyedToWire(command, mutation as KeyMutation);
  return slotMutationToWire(mutation as Parameters<typeof slotMutationToWire>[0]);
}

/** Kinds by their numbers in the log. */
const KINDS = new Map(
  [...Object.entries(COMMANDS), ...Object.entries(OWN)].map(([kind, { number }]) => [number, kind] as const),
);

/**
 * Decodes a mutation. Throws UnknownCodecVersionError if a newer release wrote the bytes, and MalformedBytesError if
 * they are damaged.
 */
export function mutationFromWire(wire: unknown): Mutation {
  const row = asArray("mutation", wire);
  const [number] = row;
  if (isSlotKind(number)) return slotMutationFromWire(row);
  if (typeof number !== "number") throw new MalformedBytesError("mutation: expected a kind number");
  const kind = KINDS.get(number);
  if (kind === undefined) throw new UnknownCodecVersionError(`mutation: unknown kind ${number}`);
  const own = ownOf(kind);
  if (own !== undefined) return { kind, ...own.fields.fromWire(kind, row.slice(1)) } as Mutation;
  const command = commandOf(kind);
  if (command === undefined) throw new Error("halo: a kind with a number has a command");
  return keyedFromWire(kind, command, row);
}

/**
 * What is wrong with a mutation. Undefined: it may be proposed. Never throws. Call it before proposing: every replica
 * applies whatever is in the log. The edge checks most of this with better error texts, but replicas do not rely on
 * that.
 */
export function mutationProblem(mutation: Mutation): string | undefined {
  const given: unknown = mutation;
  if (!isObject(given)) return "mutation: expected an object";
  const { kind } = given;
  if (typeof kind !== "string") return unknownKindProblem(kind);
  const command = commandOf(kind);
  if (command !== undefined) return keyedProblem(command, mutation as KeyMutation);
  if (kind === "bootstrap_slots" || kind === "move" || kind === "import")
    return "kind: expected one that is not the shards' own";
  const own = ownOf(kind);
  return own === undefined ? unknownKindProblem(kind) : own.fields.problemOf("", mutation);
}

/**
 * Upper bound of the mutation's size in a log entry. It keeps a batch within the 2 MB of a row: 1,024 mutations with
 * long headers would exceed that.
 */
export function mutationBytes(mutation: Mutation): number {
  return MUTATION_OVERHEAD_BYTES + variableBytes(mutation);
}

function variableBytes(mutation: Mutation): number {
  const command = commandOf(mutation.kind);
  if (command !== undefined) return keyedBytes(command, mutation as KeyMutation);
  switch (mutation.kind) {
    case "import": {
      // The sizes added up here are estimates of memory. They are never far below the encoded size.
      const { rows, removals, records } = mutation;
      let bytes = 0;
      for (const row of rows) bytes += entryBytes(row);
      for (const key of removals) bytes += removalBytes(key);
      for (const record of records) bytes += idempotencyRecordBytes(record);
      return bytes;
    }
    case "bootstrap_slots":
      return mutation.slots.byteLength;
    case "move":
      return mutation.step === "own" ? RECORDS.bytesOf(mutation.records ?? []) : 0;
    default:
      return ownOf(mutation.kind)?.fields.bytesOf(mutation) ?? 0;
  }
}
