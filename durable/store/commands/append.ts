// Pure. Appends bytes to a value.

import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { bytes, Row } from "../codec/fields.ts";
import { contentType, LIFETIME, lifetimeProblem } from "../codec/header.ts";
import type { Entry } from "../entry.ts";
import type { MutationHeader, Outcome } from "../mutation.ts";
import { accountedBytes } from "../sizes.ts";
import type { Workspace } from "../workspace.ts";
import { type Command, ITS_KEY, ITS_ROW } from "./command.ts";
import { bytesOf, capacityRefusal, refusalOf, rewrite, targetOf } from "./target.ts";

export interface AppendMutation extends MutationHeader, Lifetime {
  readonly kind: "append";
  readonly value: Uint8Array;
  /** Content type of a new entry. Ignored if the entry exists. */
  readonly contentType: string;
}

export const append: Command<AppendMutation> = {
  number: 4,
  fields: new Row({ value: bytes(VALUE_BYTES_MAX), contentType, ...LIFETIME }),
  keys: ["value"],
  heedsConditions: true,
  problemOf: lifetimeProblem,
  growthsOf({ slot, key, value, contentType: type }) {
    const row = { key, value, contentType: type } as Entry;
    return [{ slot, key, rowBytes: accountedBytes(row), valueBytes: value.byteLength, isAppended: true }];
  },
  wakes: ITS_KEY,
  // The command copies the existing value to append to it.
  reads: ITS_ROW,
  apply,
};

function apply(work: Workspace, mutation: AppendMutation): Outcome {
  const { present, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, current);
  if (refusal !== undefined) return refusal;
  const bytes = bytesOf(current) + mutation.value.byteLength;
  if (bytes > VALUE_BYTES_MAX || current?.extras?.parts !== undefined) return { kind: "too_large", bytes };
  const noCapacity = capacityRefusal(work, mutation.key, present);
  if (noCapacity !== undefined) return noCapacity;
  const before = current && work.load(current);
  const value = new Uint8Array(bytes);
  if (before !== undefined) value.set(before.value, 0);
  value.set(mutation.value, bytes - mutation.value.byteLength);
  return rewrite(work, mutation, { present, current: before }, value, mutation.contentType);
}
