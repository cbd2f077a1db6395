// Halo's handler below a path of another Worker.

import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, test } from "vitest";
import { haloConsole } from "../../../worker/console.ts";
import { createHandler, type HandlerOptions } from "../../../worker/fetch-handler.ts";

async function statusOf(options: HandlerOptions, path: string): Promise<number> {
  const request = new Request(`https://halo.test${path}`);
  const reply = await createHandler(options).fetch(request, env, createExecutionContext());
  await reply.body?.cancel();
  return reply.status;
}

test.each(["/console", "/console?x=1", "/console/app.js"])("%s is served only if asked for", async (path) => {
  expect(await statusOf({ basePath: "/cache", console: haloConsole }, `/cache${path}`)).toBe(200);
  expect(await statusOf({ basePath: "/cache" }, `/cache${path}`)).toBe(404);
  expect(await statusOf({ console: haloConsole }, path)).toBe(200);
  // Routers such as Hono's `app.mount` remove the path themselves, so the handler has no `basePath`.
  expect(await statusOf({}, path)).toBe(404);
});

test.each(["//console", "/%63onsole", "/v1/../console", "/v1/%2e%2e/console", "\\console", "/Console", "/console#x"])(
  "the spelling %s does not reach a console that is off",
  async (path) => {
    expect(await statusOf({ basePath: "/cache" }, `/cache${path}`)).toBe(404);
  },
);

test.each([
  ["console", true],
  ["console", null],
  ["proxy", true],
  ["proxy", haloConsole],
])("the option %s refuses %j, and names the import", (option, value) => {
  expect(() => createHandler({ [option]: value })).toThrow(`"halo-cache/${option}"`);
});
