// Parts that several schemas of the API share: field types, conditions and lifetimes of a write, values of a query.

import * as z from "zod";
import { TAG_MEMBER } from "../../../common/http/tags.ts";
import {
  CONDITION_VERSIONS_MAX,
  CONTENT_TYPE_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  TAG_CHARS_MAX,
  TIME_MS_MAX,
  TTL_MS_MAX,
} from "../../../common/keys/limits.ts";
import { checkKey } from "../../http/key.ts";
import { valueSchema } from "./values.ts";

/** Schemas that /openapi.json lists by name. */
export const components = z.registry<{ readonly id: string }>();

export function named<T extends z.ZodType>(id: string, schema: T): T {
  components.add(schema, { id });
  return schema;
}

export const count = (least: number, most: number) => z.int().min(least).max(most);
export const version = z.int().min(0);
export const flag = z.literal(true);

export const keySchema = named(
  "Key",
  z
    .string()
    .superRefine((text, context) => {
      const checked = checkKey(text);
      if (!checked.ok) context.addIssue({ code: "custom", message: checked.problem.detail });
    })
    .meta({ description: "1 to 1,024 bytes of UTF-8; a hash tag, {…}, chooses the slot" }),
);

export const tag = z.string().max(TAG_CHARS_MAX).regex(TAG_MEMBER, "expected visible ASCII characters without commas");

export const lifetime = {
  ttlMs: count(1, TTL_MS_MAX).optional(),
  expiresAtMs: count(0, TIME_MS_MAX).optional(),
  staleWhileRevalidateMs: count(0, TTL_MS_MAX).optional(),
  staleIfErrorMs: count(0, TTL_MS_MAX).optional(),
  slidingMs: count(1, TTL_MS_MAX).optional(),
};

const versions = z.union(
  [version, z.array(version).min(1).max(CONDITION_VERSIONS_MAX)],
  "expected a version or a list of versions",
);

export const conditions = {
  ifVersion: versions.optional(),
  ifNotVersion: versions.optional(),
  ifExists: flag.optional(),
  ifAbsent: flag.optional(),
  ifValue: valueSchema.optional(),
  sourceVersion: version.optional(),
};

export type ApiConditions = z.infer<z.ZodObject<typeof conditions>>;

export const contentType = z.string().min(1).max(CONTENT_TYPE_BYTES_MAX);
export const idempotencyKey = z
  .string()
  .min(1)
  .max(IDEMPOTENCY_KEY_BYTES_MAX)
  .regex(/^[\x21-\x7e]*$/, "expected visible ASCII characters");

/**
 * A whole number in a query. It arrives as text, but /openapi.json calls it an integer, so that generated clients take
 * a number.
 */
export function queryNumber(least: number, most: number) {
  const expected = `expected a whole number from ${least} to ${most}`;
  return z
    .string()
    .regex(/^(?:0|[1-9][0-9]{0,15})$/, expected)
    .refine((text) => Number(text) >= least && Number(text) <= most, expected)
    .meta({ type: "integer", pattern: undefined, minimum: least, maximum: most });
}

/** A boolean in a query. It arrives as text, but /openapi.json calls it a boolean. */
export const queryFlag = z.enum(["true", "false"]).meta({ type: "boolean", enum: undefined });

export const noQuerySchema = z.strictObject({});
