// `halo replica count` against a cluster whose replies are fixed.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import type { ClusterView } from "../../../worker/admin/admin-schemas.ts";
import { halo } from "./support.ts";
import { clusterView } from "./view.ts";

/** Starts a server that answers with the first view, and whose events are the other views. */
async function serve(view: ClusterView, ...later: readonly ClusterView[]): Promise<{ url: string; paths: string[] }> {
  const paths: string[] = [];
  const server = createServer(({ url = "" }, response) => {
    paths.push(url);
    if (!url.startsWith("/admin/v1/events")) return response.end(JSON.stringify(view));
    response.setHeader("Content-Type", "text/event-stream");
    return response.end(later.map((each) => `event: cluster\ndata: ${JSON.stringify(each)}\n\n`).join(""));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, paths };
}

const count = (url: string, ...options: readonly string[]) =>
  halo(["replica", "count", "3", "--url", url, ...options], undefined, { HALO_TOKEN: "token-of-the-tests" });

const complete = clusterView({ epoch: 5 });
const catchingUp = clusterView({ epoch: 5, underReplicated: [{ shard: 1, missing: ["halo:halo:s1:r2:g1"] }] });

test("a repeated change of the replica count waits for the replicas that still catch up", async () => {
  const { url, paths } = await serve(catchingUp, catchingUp, complete);
  expect(await count(url)).toEqual({
    status: 0,
    stdout: "",
    stderr: expect.stringMatching(/1 of 1 replicas.*\ndone, epoch 5\n$/),
  });
  expect(paths).toHaveLength(2);
});

test("a change that is complete, or of another shard, or only planned, does not wait", async () => {
  const [idle, busy] = [await serve(complete), await serve(catchingUp)];
  expect(await count(idle.url)).toMatchObject({ stdout: "nothing to change\n" });
  expect(await count(busy.url, "--shard", "0")).toMatchObject({ stdout: "nothing to change\n" });
  expect(await count(busy.url, "--dry-run")).toMatchObject({ stderr: "nothing was changed\n" });
});
