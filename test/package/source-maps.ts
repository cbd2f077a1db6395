// Follows docs/operate/runbooks/report-a-bug.md from a response to the line that has thrown, in a Worker that Wrangler
// has minified.

import { readFile } from "node:fs/promises";
import path from "node:path";
import { expect } from "vitest";
import { projectRoot } from "../../tools/local/project.ts";
import type { UserProject } from "./project.ts";

/** Breaks a built-in that Halo calls while it packs a message, and answers with the reply and the logged events. */
const ENTRY = `
export * from "halo-cache/worker";
export default {
  async fetch(request, env, ctx) {
    const events = [];
    console.error = (line) => events.push(JSON.parse(line));
    const { stringify } = JSON;
    JSON.stringify = (value, ...rest) => (value?.mutation ? value.no.such.field : stringify(value, ...rest));
    const body = new Uint8Array(1);
    const reply = await ctx.exports.HaloEntrypoint.request({ method: "PUT", path: "/v1/kv/a", headers: {}, body });
    return Response.json({ problem: JSON.parse(new TextDecoder().decode(reply.body)), events });
  },
};`;
const SOURCE = "durable/wire/codec.ts";

interface Answer {
  readonly problem: { readonly detail: string };
  readonly events: readonly { readonly id: string; readonly frames: readonly string[] }[];
}

export async function locatesError(project: UserProject): Promise<void> {
  await project.write("src/index.ts", ENTRY);
  await project.run("npx", "halo-cache", "init", "--yes");
  const page = await readFile(path.join(projectRoot, "docs/operate/runbooks/report-a-bug.md"), "utf8");
  const [, build = "", translate = ""] = /```sh\n(npx wrangler deploy .*?)\n(.*?)```/s.exec(page) ?? [];
  await project.run("sh", "-ec", build);
  // Runs the built file itself. `wrangler dev` would bundle again, without minifying.
  const { url } = await project.serve("out/index.js", "--no-bundle");
  const { problem, events } = (await (await fetch(url)).json()) as Answer;
  const frames = events.find(({ id }) => problem.detail.includes(`error id ${id}`))?.frames ?? [];
  const [, line, column] = /^pack \(.*index\.js:(\d+):(\d+)\)$/m.exec(frames.join("\n")) ?? [];
  expect(line, JSON.stringify({ problem, events })).toBeDefined();

  const origin = await project.run("sh", "-ec", translate.replace("12, 345", `${line}, ${column}`));
  const lines = (await readFile(path.join(projectRoot, SOURCE), "utf8")).split("\n");
  expect(origin).toContain(`halo-cache/${SOURCE}`);
  expect(origin).toContain(`lineNumber: ${1 + lines.findIndex((text) => text.includes("JSON.stringify(message"))},`);
}
