// Schemas use zod/mini, which is 18 kB smaller than zod when gzipped, but comes without error messages.

import { en } from "zod/locales";
import * as z from "zod/mini";

const ENGLISH = { error: en().localeError };

/**
 * Parses `value` with English error messages. The locale is passed with each call, because zod's global configuration
 * belongs to the application.
 */
export function validate<Schema extends z.ZodMiniType>(schema: Schema, value: unknown) {
  return z.safeParse(schema, value, ENGLISH);
}
