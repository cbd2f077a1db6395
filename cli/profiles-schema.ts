// The schema of the profiles file. It has its own module, so that commands without a profile do not load zod.

import { z } from "zod/mini";
import { TOKEN_PATTERN } from "./token-pattern.ts";

const profileSchema = z.object({
  url: z.string(),
  token: z.string().check(z.regex(TOKEN_PATTERN)),
  namespace: z.optional(z.string()),
});
export const profilesSchema = z.object({
  version: z.literal(1),
  current: z.optional(z.string()),
  profiles: z.record(z.string(), profileSchema),
});

export type Profile = z.infer<typeof profileSchema>;
export type Profiles = z.infer<typeof profilesSchema>;
