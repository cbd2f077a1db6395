// Pure. A command declares everything that the shard and the edge need to know about one kind of key mutation.
// registry.ts lists the commands.

import { type KeyName, parseKey } from "../../../common/keys/keyspace.ts";
import type { RowPosition } from "../model/entry.ts";
import { CONDITIONS, HEADER, HEADER_FIELDS, TARGET } from "../model/header.ts";
import type { MutationHeader } from "../model/mutation.ts";
import type { Failure, Success } from "../model/outcomes.ts";
import {
  type Fields,
  type Layout,
  Row,
  row,
  type Schema,
  type Shape,
  type Tagged,
  type Variant,
} from "../schema/fields.ts";
import { asArray, trimmed } from "../schema/framing.ts";
import type { Workspace } from "../state/workspace.ts";

/** A mutation of a key: its kind, the header, and the fields `F`. */
export type KeyedMutation<Kind extends string = string, F = unknown> = MutationHeader & {
  readonly kind: Kind;
} & Shape<F>;

/** A mutation that only replicas propose. It has no header. */
export type InternalMutation<V> = Tagged<"kind", V> & { readonly idempotency?: undefined };

/** What a command returns: its own outcome, or a failure that changed nothing. */
export type Result<S extends Success["kind"]> = Extract<Success, { readonly kind: S }> | Failure;

/**
 * A row that a mutation may write, with the size of its value. Admission checks it against budgets and quotas.
 */
export interface Growth {
  readonly slot: number;
  /** The user's key. The row counts towards the namespace of this key. */
  readonly key: string;
  /** Key of the row. Absent: `key`. */
  readonly rowKey?: string | undefined;
  readonly rowBytes: number;
  readonly valueBytes: number;
  /** The content type that the caller has given the value. */
  readonly contentType?: string | undefined;
  /** Whether `valueBytes` are added to the existing value. Absent: the new value replaces it. */
  readonly isAppended?: boolean | undefined;
  /** Whether the new row is made from the existing one, whose attributes stay. Absent: it replaces that row. */
  readonly isRewritten?: boolean | undefined;
  readonly isEvictable?: boolean | undefined;
  /** Whether the value is in parts that were stored before. Absent: the row has the value. */
  readonly isInParts?: boolean | undefined;
  /** Only for a counter: returns the size that its existing value will have. */
  readonly valueBytesAfter?: ((value: Uint8Array) => number) | undefined;
}

export interface Command<M extends KeyedMutation, S extends Success["kind"] = Success["kind"]> {
  readonly kind: M["kind"];
  /** The mutation's fields, without kind and header. */
  readonly fields: Schema<Omit<M, "kind" | keyof MutationHeader>>;
  /** The kind of outcome with which the command succeeds. */
  readonly outcome: S;
  /** The kinds of keys that the command may change. */
  readonly keys: readonly KeyName["kind"][];
  /** Whether `apply` checks the conditions in the header. If not, a mutation with conditions is invalid. */
  readonly checksConditions: boolean;
  /** Validates the combination of fields. Returns an error message, or undefined if it is valid. */
  problemOf?(mutation: M): string | undefined;
  /** Rows that the mutation may add or enlarge. Empty if it only deletes rows or changes their lifetime. */
  growthsOf(mutation: M): readonly Growth[];
  /** Keys whose waiting readers must check again after the mutation. */
  wakes(mutation: M): readonly string[];
  /**
   * Lists the rows whose values `apply` may load, once for each load. The leader uses the list to limit how much one
   * log entry reads. A comparison with `ifValue` is not listed, because it loads no more bytes than the mutation has.
   */
  reads(mutation: M): readonly RowPosition[];
  /** Whether the outcome may contain stored values. The caller then needs read permission, and memory is reserved. */
  returnsValues(mutation: M): boolean;
  /** Whether read permission is enough for this mutation. Default: false. */
  needsOnlyRead?(mutation: M): boolean;
  /** Whether the edge may retry the mutation without an idempotency key. Default: false. */
  isIdempotent?(mutation: M): boolean;
  /** Whether a repeat would count or act again, even without conditions or returned values. Default: false. */
  isCumulative?(mutation: M): boolean;
  /** Applies the mutation. Every replica runs it, so it must depend on its arguments alone. */
  apply(work: Workspace, mutation: M): Result<S>;
}

export type MutationOf<C> = C extends { apply(work: Workspace, mutation: infer M): unknown } ? M : never;

export const ALWAYS = (): boolean => true;
export const NEVER = (): boolean => false;
export const NONE = (): readonly never[] => [];
export const ITS_ROW = (mutation: KeyedMutation): readonly RowPosition[] => [mutation];
export const ITS_KEY = ({ key }: KeyedMutation): readonly string[] => [key];

const target = row(TARGET);
const CONDITION_NAMES = Object.keys(CONDITIONS) as (keyof typeof CONDITIONS)[];

/** The encoding of a command's mutations: `[slot, key, header, …fields]`. An empty header is nil. */
export function variantOf<M extends KeyedMutation>(command: Command<M>): Variant<M["kind"], M> {
  const fields = new Row(command.fields);
  const all = row({ ...TARGET, ...HEADER_FIELDS, ...(command.fields as Fields) });
  const layout: Layout<M> = {
    unknownIn: (mutation, tags) => all.unknownIn(mutation, tags),
    toWire(mutation) {
      const header = HEADER.toWire(mutation);
      return trimmed([
        mutation.slot,
        mutation.key,
        header.length === 0 ? undefined : header,
        ...fields.toWire(mutation),
      ]);
    },
    fromWire(name, wire) {
      const [slot, key, header, ...own] = asArray(name, wire);
      return {
        ...target.fromWire(name, [slot, key]),
        ...HEADER.fromWire("header", header ?? []),
        ...fields.fromWire(name, own),
      } as M;
    },
    problemOf: (name, given) =>
      target.problemOf(name, given) ??
      HEADER.problemOf(name, given) ??
      headerProblem(command, given as M) ??
      fields.problemOf(name, given) ??
      command.problemOf?.(given as M),
    bytesOf: (mutation) => target.bytesOf(mutation) + HEADER.bytesOf(mutation) + fields.bytesOf(mutation),
  };
  return { name: command.kind, layout };
}

/**
 * Checks that the command accepts this kind of key, and the mutation's conditions. For example, only `limit` may write
 * a rate limit's row, because that row has its own format.
 */
function headerProblem<M extends KeyedMutation>(
  { kind, keys, checksConditions }: Command<M>,
  mutation: M,
): string | undefined {
  const found = parseKey(mutation.key)?.kind;
  if (found === undefined || !keys.includes(found)) return `key: expected one of kind ${keys.join(", ")} for ${kind}`;
  return checksConditions || !hasConditions(mutation) ? undefined : `${kind}: expected no conditions`;
}

export function hasConditions(mutation: KeyedMutation): boolean {
  return CONDITION_NAMES.some((name) => mutation[name] !== undefined);
}
