// Pure. Appends bytes to a value.

import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { Entry } from "../model/entry.ts";
import { contentType, LIFETIME, lifetimeProblem } from "../model/header.ts";
import { accountedBytes } from "../model/sizes.ts";
import { bytes } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { ALWAYS, type Command, ITS_KEY, ITS_ROW, type KeyedMutation, NEVER, type Result } from "./command.ts";
import { bytesOf, capacityRefusal, refusalOf, rewrite, targetOf } from "./target.ts";

const fields = {
  value: bytes(VALUE_BYTES_MAX),
  /** Content type of a new entry. Ignored if the entry exists. */
  contentType,
  ...LIFETIME,
};

export type AppendMutation = KeyedMutation<"append", typeof fields>;

export const append: Command<AppendMutation, "stored"> = {
  kind: "append",
  fields,
  outcome: "stored",
  keys: ["value"],
  checksConditions: true,
  problemOf: lifetimeProblem,
  growthsOf({ slot, key, value, contentType: type }) {
    const row = { key, value, contentType: type } as Entry;
    const [rowBytes, valueBytes] = [accountedBytes(row), value.byteLength];
    return [{ slot, key, rowBytes, valueBytes, contentType: type, isAppended: true, isRewritten: true }];
  },
  wakes: ITS_KEY,
  // The command copies the existing value to append to it.
  reads: ITS_ROW,
  returnsValues: NEVER,
  isCumulative: ALWAYS,
  apply,
};

function apply(work: Workspace, mutation: AppendMutation): Result<"stored"> {
  const { present, kept, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, kept);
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
