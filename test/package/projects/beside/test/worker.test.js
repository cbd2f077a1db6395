import { env, exports } from "cloudflare:workers";
import { Halo } from "halo-cache";
import { expect, test } from "vitest";

test("the Worker stores its page in Halo", async () => {
  const page = await (await exports.default.fetch("https://example.com/")).text();
  expect(await new Halo({ binding: env.HALO }).get("page:home")).toBe(page);
});
