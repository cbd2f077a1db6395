// At a real terminal, the question about the default deployment shares standard input with the command's value.

import { expect, onTestFinished, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { createProject } from "../system/cli/init-project.ts";
import { Command } from "./support/command.ts";

const TEST_TIMEOUT_MS = 120_000;

/** Imitates Wrangler, and prints the body of each write. */
const WRANGLER = `
  async function fetch(url, { body }) {
    if (body) console.log("sent", await new Response(body).text());
    return new Response(null, { status: 201, headers: { ETag: '"1"', "Halo-Consistency": "strong" } });
  }
  exports.unstable_readConfig = ({ config }) => JSON.parse(require("node:fs").readFileSync(config, "utf8"));
  exports.getPlatformProxy = async () => {
    console.log("connected");
    return { env: new Proxy({}, { get: () => ({ fetch }) }), dispose: async () => {} };
  };`;

async function start(line: string): Promise<Command> {
  const services = [{ binding: "S", service: "app", entrypoint: "HaloKV" }];
  const { file } = await createProject({ services }, { "node_modules/wrangler/index.js": WRANGLER });
  // Clears the environment, because a command asks no question if CI is set.
  const command = Command.inTerminal(`env -i "${process.execPath}" cli/main.ts ${line} --config "${file}"`);
  onTestFinished(() => command.dispose());
  return command;
}

test("`set` reads its value after the answer", { timeout: TEST_TIMEOUT_MS }, async () => {
  const command = await start("set a");
  await command.untilOutput(/\[y\/N\]/);
  command.type("y\r");
  await command.untilOutput(/connected/);
  command.type("eggs\n\x04");
  await command.untilOutput(/sent eggs\s+created/);
  expect(await command.untilEnd()).toBe(EXIT.ok);
});

test("a command that has read its input to the end cannot ask", { timeout: TEST_TIMEOUT_MS }, async () => {
  const command = await start("kv put S a --path -");
  command.type("eggs\n\x04");
  await command.untilOutput(/pass --remote to do that/);
  expect(await command.untilEnd()).toBe(EXIT.usage);
});
