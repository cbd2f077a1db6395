// The reply of GET /admin/v1/homes.

import * as z from "zod/mini";
import { REGIONS } from "../../routing/regions/region.ts";
import { named } from "../v1/schemas/schema-parts.ts";

export const homesSchema = named("Homes", () =>
  z.strictObject({
    homes: z.array(
      z.strictObject({
        home: z.enum(REGIONS),
        listedAs: z
          .optional(z.enum(REGIONS))
          .check(z.describe("The only entry of `HALO_HOME`, if it has another name.")),
        region: z.enum(REGIONS).check(z.describe("Where the home runs, according to `HALO_HOME`.")),
        isMain: z.boolean(),
      }),
    ),
  }),
);

export type HomesView = z.infer<typeof homesSchema>;
