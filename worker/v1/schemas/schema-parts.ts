// Parts that several schemas of the API share: field types, conditions and lifetimes of a write, values of a query.
//
// The same schema validates a request and describes it in /openapi.json, so no schema transforms its input. Unknown
// fields are refused: a misspelt condition must not become an unconditional write.
//
// Schemas are built at their first use, by `named`, `z.lazy` or a function. Most isolates use few of them, and building
// them all would slow every cold start.

import * as z from "zod/mini";
import { purgedTagsOf } from "../../../common/http/tags.ts";
import { mistakenForInstant } from "../../../common/keys/lifetime.ts";
import {
  CONDITION_VERSIONS_MAX,
  CONTENT_TYPE_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  TAG_CHARS_MAX,
  TIME_MS_MAX,
  TTL_MS_MAX,
} from "../../../common/keys/limits.ts";
import { isTag, TAG_EXPECTED } from "../../../common/keys/tags.ts";
import { utf8Length } from "../../../common/keys/utf8-length.ts";
import { checkKey } from "../../http/key.ts";
import { valueSchema } from "./values.ts";

/** Schemas that /openapi.json lists by name. */
export const components = z.registry<{ readonly id: string }>();

/** Returns a schema of `components`. It is built at its first use. */
export function named<T extends z.ZodMiniType>(id: string, build: () => T): z.ZodMiniLazy<T> {
  const schema = z.lazy(build);
  components.add(schema, { id });
  return schema;
}

export const count = (least: number, most: number) => z.int().check(z.minimum(least), z.maximum(most));
export const version = z.int().check(z.minimum(0));
export const flag = z.literal(true);
export const shardNumber = z.int().check(z.minimum(0));
export const time = z.int().check(z.describe("A time in milliseconds since the Unix epoch, on the shard's clock."));

export const keySchema = named("Key", () =>
  z.string().check(
    z.superRefine((text, context) => {
      const checked = checkKey(text);
      if (!checked.ok) context.addIssue({ code: "custom", message: checked.problem.detail });
    }),
    z.describe("A key of 1 to 1,024 bytes of UTF-8. Keys that begin with the same hash tag, {word}, share a slot."),
  ),
);

export const tag = z.lazy(() =>
  z.string().check(
    z.maxLength(TAG_CHARS_MAX),
    z.refine((text) => purgedTagsOf([text]).every((forms) => isTag(forms.tag)), `expected ${TAG_EXPECTED}`),
  ),
);

export const lifetime = () => ({
  ttlMs: z.optional(count(1, TTL_MS_MAX)),
  expiresAt: z.optional(
    count(0, TIME_MS_MAX).check(
      z.refine((at) => mistakenForInstant(at) === undefined, {
        error: ({ input }) =>
          `${input} looks like ${mistakenForInstant(Number(input))}; expected milliseconds since the Unix epoch`,
      }),
    ),
  ),
  staleWhileRevalidateMs: z.optional(count(0, TTL_MS_MAX)),
  staleIfErrorMs: z.optional(count(0, TTL_MS_MAX)),
  slidingMs: z.optional(count(1, TTL_MS_MAX)),
});

const versions = z.lazy(() =>
  z.union(
    [version, z.array(version).check(z.minLength(1), z.maxLength(CONDITION_VERSIONS_MAX))],
    "expected a version or a list of versions",
  ),
);

export const conditions = () => ({
  ifVersion: z.optional(versions),
  ifNotVersion: z.optional(versions),
  ifExists: z.optional(flag),
  ifAbsent: z.optional(flag),
  ifValue: z.optional(valueSchema),
  sourceVersion: z.optional(version),
});

export type ApiConditions = z.infer<z.ZodMiniObject<ReturnType<typeof conditions>>>;

export const contentType = z.lazy(() => z.string().check(z.minLength(1), z.maxLength(CONTENT_TYPE_BYTES_MAX)));
export const idempotencyKey = z.lazy(() =>
  z
    .string()
    .check(
      z.minLength(1),
      z.maxLength(IDEMPOTENCY_KEY_BYTES_MAX),
      z.regex(/^[\x21-\x7e]*$/, "expected visible ASCII characters"),
    ),
);

/**
 * A whole number in a query. It arrives as text, but /openapi.json calls it an integer, so that generated clients take
 * a number.
 */
export function queryNumber(least: number, most: number) {
  const expected = `expected a whole number from ${least} to ${most}`;
  return z.string().check(
    z.regex(/^(?:0|[1-9][0-9]{0,15})$/, expected),
    z.refine((text) => Number(text) >= least && Number(text) <= most, expected),
    z.meta({ type: "integer", pattern: undefined, minimum: least, maximum: most }),
  );
}

/** A boolean in a query. It arrives as text, but /openapi.json calls it a boolean. */
export const queryFlag = z.enum(["true", "false"]).check(z.meta({ type: "boolean", enum: undefined }));

export const noQuerySchema = z.strictObject({});

/** An optional query parameter that is compared with keys, such as a prefix. */
export const keyText = (description: string) =>
  z.optional(
    z.string().check(
      z.refine(
        (text) => text.isWellFormed() && utf8Length(text) <= KEY_BYTES_MAX,
        `expected well-formed Unicode text of at most ${KEY_BYTES_MAX} bytes`,
      ),
      z.describe(description),
    ),
  );
