// `halo-cache token new`: the deployment accepts the token that it prints, and the entry does not contain the token.

import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { bearer } from "../../../unit/worker/access/tokens.ts";
import { setUp } from "../../../unit/worker/fake-edge.ts";
import { from, readOk } from "../../../unit/worker/fake-world.ts";

const root = path.join(import.meta.dirname, "../../../..");
const run = (...args: string[]) =>
  promisify(execFile)(process.execPath, [path.join(root, "cli/halo.js"), "token", "new", ...args], { cwd: root });

test("the deployment accepts the command's token by the command's entry, and each token is different", async () => {
  const [first, second] = await Promise.all([
    run("app", "--scope", "read", "--prefix", "app/", "--json"),
    run("app", "--scope", "read", "--json"),
  ]);
  const { token, entry } = JSON.parse(first.stdout) as { token: string; entry: object };
  expect(token).toMatch(/^halo_app_[\w-]{43}$/);
  expect(JSON.stringify(entry)).not.toContain(token.slice("halo_app_".length));
  expect(second.stdout).not.toContain(token);
  const { call, port } = setUp({ HALO_TOKENS: JSON.stringify([entry]) });
  port.onRead = () => readOk(from(0));
  expect((await call("GET", "/v1/kv/app/1", bearer(token))).status).toBe(404);
  expect((await call("GET", "/v1/kv/other", bearer(token))).status).toBe(403);
});

test("the command refuses the same entries as the deployment, in one line", async () => {
  for (const [args, expected] of [
    [["app", "--scope", "root"], /expected read, write, purge, responses, observe, admin\n$/],
    [["app", "--scope", "observe", "--prefix", "a/"], /the whole cluster.*\n$/],
    [["My_App", "--scope", "read"], /id: expected 1 to 32 of a-z, 0-9 and '-'\n$/],
    [[], /^halo-cache: .*missing required argument 'id'\n$/],
  ] as const) {
    await expect(run(...args)).rejects.toMatchObject({ code: 2, stdout: "", stderr: expect.stringMatching(expected) });
  }
});
