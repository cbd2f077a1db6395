// The schema of the profiles file. It has its own module, so that commands without a profile do not load zod.

import { z } from "zod";
import { TOKEN_PATTERN } from "./token-pattern.ts";

const profileSchema = z.object({
  url: z.string(),
  token: z.string().regex(TOKEN_PATTERN),
  namespace: z.string().optional(),
});
export const profilesSchema = z.object({
  version: z.literal(1),
  current: z.string().optional(),
  profiles: z.record(z.string(), profileSchema),
});

export type Profile = z.infer<typeof profileSchema>;
export type Profiles = z.infer<typeof profilesSchema>;
