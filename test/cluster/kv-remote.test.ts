// The `kv` commands without --local, against an imitation of Cloudflare's API. It refuses the upload of Wrangler's proxy
// Worker, because the calls after that would go to workers.dev. test/package/kv-guide.ts runs the commands with --local.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import path from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { createProject } from "../system/cli/init-project.ts";
import { Command } from "./support/command.ts";

const props = { namespace: "kv.sessions", kv: "SESSIONS_KV", read: "kv" };
const SERVICE = { service: "app", entrypoint: "HaloKV", props };
const TEST_TIMEOUT_MS = 120_000;

async function backfill(files: Readonly<Record<string, string>>, ...options: readonly string[]) {
  const uploads: object[] = [];
  const api = createServer(async (request, response) => {
    const { method, url, headers } = request;
    const [, metadata] = /name="metadata"\r\n\r\n(.*)\r\n/.exec(await text(request)) ?? [];
    if (metadata) uploads.push({ url, token: headers.authorization, bindings: JSON.parse(metadata).bindings });
    const errors = method === "POST" ? [{ code: 10143, message: "Worker 'app'\nwas not found." }] : [];
    response.writeHead(errors.length === 0 ? 200 : 400, { "Content-Type": "application/json" });
    response.end(JSON.stringify({ success: errors.length === 0, errors, result: { token: "t", subdomain: "s" } }));
  });
  await once(api.listen(0, LOOPBACK), "listening");
  onTestFinished(() => void api.close());
  const services = [{ binding: "SESSIONS", ...SERVICE }];
  const { directory } = await createProject({ services, env: { staging: { services } } }, files);
  const env = {
    HOME: directory,
    WRANGLER_SEND_METRICS: "false",
    CLOUDFLARE_API_BASE_URL: `http://${LOOPBACK}:${(api.address() as AddressInfo).port}`,
  };
  const args = [path.join(projectRoot, "cli/main.ts"), "kv", "backfill", "SESSIONS", "--remote", "--json", ...options];
  const child = spawn(process.execPath, args, { cwd: directory, env, stdio: ["ignore", "pipe", "pipe"] });
  onTestFinished(() => void child.kill());
  const [stdout, stderr, [status]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  return { status, stdout, line: /^halo-cache: .*/m.exec(stderr)?.[0], uploads };
}

test("without a login, the command says so in one line", { timeout: TEST_TIMEOUT_MS }, async () => {
  expect(await backfill({})).toEqual({
    status: EXIT.unreachable,
    stdout: "",
    line: expect.stringMatching(/wrangler whoami.*--local.*\): In a non-interactive .* CLOUDFLARE_API_TOKEN/),
    uploads: [],
  });
});

test("in CI, Wrangler starts no login at a terminal", { timeout: TEST_TIMEOUT_MS }, async () => {
  const { directory, file } = await createProject({ services: [{ binding: "SESSIONS", ...SERVICE }] });
  // Clears the environment, so that no other variable of this machine tells Wrangler that it runs in CI.
  const variables = `CI=1 HOME="${directory}" WRANGLER_SEND_METRICS=false`;
  const cli = `"${process.execPath}" cli/main.ts kv list SESSIONS --config "${file}"`;
  const command = Command.inTerminal(`env -i ${variables} ${cli}`);
  onTestFinished(() => command.dispose());
  const [outcome] = await command.untilOutput(/In a non-interactive environment|OAuth/);
  expect(outcome).toBe("In a non-interactive environment");
  expect(await command.untilEnd()).toBe(EXIT.unreachable);
});

test("the binding goes to the account of .env, with its props", { timeout: TEST_TIMEOUT_MS }, async () => {
  const files = {
    ".env": "CLOUDFLARE_API_TOKEN=token\nCLOUDFLARE_ACCOUNT_ID=overridden\n",
    ".env.local": "CLOUDFLARE_ACCOUNT_ID=account\n",
  };
  expect(await backfill(files)).toEqual({
    status: EXIT.unreachable,
    stdout: "",
    line: expect.stringContaining("Worker 'app' was not found."),
    uploads: [
      {
        url: expect.stringMatching(/^\/accounts\/account\//),
        token: "Bearer token",
        bindings: [{ name: expect.stringMatching(/^HALO_[\da-f]{32}$/), type: "service", ...SERVICE }],
      },
    ],
  });
});

test("with --env, the files of that environment go before the general ones", { timeout: TEST_TIMEOUT_MS }, async () => {
  const production = "CLOUDFLARE_API_TOKEN=production\nCLOUDFLARE_ACCOUNT_ID=production\n";
  const files = {
    ".env": production,
    ".env.local": production,
    ".env.staging": "CLOUDFLARE_API_TOKEN=staging\nCLOUDFLARE_ACCOUNT_ID=overridden\n",
    ".env.staging.local": "CLOUDFLARE_ACCOUNT_ID=staging\n",
  };
  const { uploads } = await backfill(files, "--env", "staging");
  expect(uploads).toMatchObject([{ url: expect.stringMatching(/^\/accounts\/staging\//), token: "Bearer staging" }]);
});
