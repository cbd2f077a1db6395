// Pure. Defines a command: everything that the shard must know about one kind of mutation. table.ts lists all commands.

import { type KeyName, parseKey } from "../../../common/keys/keyspace.ts";
import { count, Row, shown } from "../codec/fields.ts";
import { trimmed, type Wire } from "../codec/framing.ts";
import { HEADER, storedKeyField } from "../codec/header.ts";
import type { RowPosition } from "../entry.ts";
import type { MutationHeader, Outcome } from "../mutation.ts";
import type { Workspace } from "../workspace.ts";

/** Fields of every mutation of a key. */
export interface KeyedMutation extends MutationHeader {
  readonly kind: string;
}

/**
 * A row that a mutation may write, with the size of its value. Decides whether the mutation fits into budgets and
 * quotas.
 */
export interface Growth {
  readonly slot: number;
  /** The user's key. The row counts towards the namespace of this key. */
  readonly key: string;
  /** Key of the row. Absent: `key`. */
  readonly rowKey?: string | undefined;
  readonly rowBytes: number;
  readonly valueBytes: number;
  /** Whether `valueBytes` are added to the existing value. Absent: the new value replaces it. */
  readonly isAppended?: boolean | undefined;
}

export interface Command<M extends KeyedMutation> {
  /** Number that stands for the kind of mutation in the log. Never reused. */
  readonly number: number;
  /** The mutation's fields, without kind and header. */
  readonly fields: Row<Omit<M, "kind" | keyof MutationHeader>>;
  /** Kinds of keys that the mutation may change. */
  readonly keys: readonly KeyName["kind"][];
  /**
   * Whether the command checks the conditions in the mutation's header. If it does not, a mutation with conditions is
   * refused.
   */
  readonly heedsConditions: boolean;
  /** Says which fields do not fit together. Undefined: the mutation may be proposed. */
  problemOf(mutation: M): string | undefined;
  /** Rows that the mutation may add or enlarge. Empty if it only deletes, or changes times. */
  growthsOf(mutation: M): readonly Growth[];
  /** Keys whose waiting readers must look again after the mutation. */
  wakes(mutation: M): readonly string[];
  /**
   * Rows whose values `apply` may load, once for each load. The leader sizes log entries by them. A comparison with
   * `ifValue` is not listed: it loads no more bytes than the mutation has.
   */
  reads(mutation: M): readonly RowPosition[];
  apply(work: Workspace, mutation: M): Outcome;
}

export type MutationOf<C> = C extends Command<infer M> ? M : never;

export const NO_PROBLEM = (): undefined => undefined;
export const NONE = (): readonly never[] => [];
export const ITS_ROW = (mutation: KeyedMutation): readonly RowPosition[] => [mutation];
export const ITS_KEY = ({ key }: KeyedMutation): readonly string[] => [key];

/** Position of the first field of the command itself, after number, slot, key and header. */
const OWN_FIELDS_AT = 4;
const TARGET = new Row<{ readonly slot: number; readonly key: string }>({ slot: count(), key: storedKeyField });

export function keyedToWire<M extends KeyedMutation>({ number, fields }: Command<M>, mutation: M): Wire {
  const [slot, key] = TARGET.toWire(mutation);
  const header = HEADER.toWire(mutation);
  return trimmed([number, slot, key, header.length === 0 ? undefined : header, ...fields.toWire(mutation)]);
}

/** Decodes a mutation. Throws UnknownCodecVersionError or MalformedBytesError. */
export function keyedFromWire<M extends KeyedMutation>(kind: string, { fields }: Command<M>, row: Wire): M {
  const header = row[3] ?? undefined;
  return {
    kind,
    ...TARGET.fromWire(kind, row.slice(1, 3)),
    ...(header === undefined ? {} : HEADER.fromWire("header", header)),
    ...fields.fromWire(kind, row.slice(OWN_FIELDS_AT)),
  } as unknown as M;
}

export function keyedProblem<M extends KeyedMutation>(command: Command<M>, mutation: M): string | undefined {
  return (
    TARGET.problemOf("", mutation) ??
    HEADER.problemOf("", mutation) ??
    keyKindProblem(command, mutation) ??
    (command.heedsConditions ? undefined : conditionProblem(mutation)) ??
    command.fields.problemOf("", mutation) ??
    command.problemOf(mutation)
  );
}

/**
 * Says whether the mutation may change this kind of key. For example, only `limit` may write a limit's counter, because
 * its value has a format of its own.
 */
function keyKindProblem({ keys }: Pick<Command<never>, "keys">, { kind, key }: KeyedMutation): string | undefined {
  const found = parseKey(key)?.kind;
  if (found !== undefined && keys.includes(found)) return undefined;
  return `key: expected one of kind ${keys.join(", ")} for ${kind}`;
}

function conditionProblem(mutation: KeyedMutation): string | undefined {
  const { kind, ifMatch, ifNoneMatch, ifUnmodifiedSinceMs, ifValue, sourceVersion } = mutation;
  const conditions = [ifMatch, ifNoneMatch, ifUnmodifiedSinceMs, ifValue, sourceVersion];
  return conditions.some((one) => one !== undefined) ? `${kind}: expected no conditions` : undefined;
}

/** Upper bound of the mutation's size in a log entry, not counting MUTATION_OVERHEAD_BYTES. */
export function keyedBytes<M extends KeyedMutation>({ fields }: Pick<Command<M>, "fields">, mutation: M): number {
  return TARGET.bytesOf(mutation) + HEADER.bytesOf(mutation) + fields.bytesOf(mutation);
}

/** The error text for a kind without a command. */
export function unknownKindProblem(kind: unknown): string {
  return `kind: expected one that this replica knows, got ${shown(kind)}`;
}
