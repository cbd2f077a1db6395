// The console changes only the replica that its dialog names, shows the cluster's views in their order, and says why a
// change cannot be planned or will wait. Each test chooses the views that the page gets.

import type { Page, Route } from "playwright-core";
import { beforeEach, expect, test } from "vitest";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { setUp } from "../unit/worker/fake-edge.ts";
import { useConsole } from "./support/console-hooks.ts";
import { openConsole, showView, signIn } from "./support/console-page.ts";

const running = useConsole({ replicas: 1 }, openConsole);
const { recordedAt: START_MS } = clusterView();
const FOLLOWER = replicaView({ replica: 1 });
const ONE_SHARD: Partial<ClusterView> = { shards: [shardView()], shardRange: { min: 1, max: 4 } };

let page: Page;
/** Resolves with the page's next request for a stream. */
let nextStream: PromiseWithResolvers<Route>;

beforeEach(async () => {
  ({ page } = running.opened);
  nextStream = Promise.withResolvers();
  await page.route("**/admin/v1/events*", (route) => nextStream.resolve(route));
  await signIn(page, running.cluster.token);
  await showView(page, "Shards");
});

const button = (name: string) => page.getByRole("button", { name, exact: true });
const dialog = () => page.getByRole("dialog");

/** Sends the page one view. Resolves when the page has handled it, which it shows by asking for the next stream. */
async function send(changed: Partial<ClusterView>): Promise<void> {
  const route = await nextStream.promise;
  nextStream = Promise.withResolvers();
  const view = clusterView({ ...ONE_SHARD, ...changed });
  await route.fulfill({ body: `retry: 1\nevent: cluster\ndata: ${JSON.stringify(view)}\n\n` });
  await nextStream.promise;
}

/** Lets an edge with one shard in epoch 0 answer the page's changes. */
async function routeChanges(): Promise<ReturnType<typeof setUp>> {
  const edge = setUp({ HALO_SHARDS: "1-4" });
  await page.route("**/admin/v1/topology*", async (route) => {
    const { pathname, search } = new URL(route.request().url());
    const reply = await edge.call("POST", pathname + search, {}, route.request().postData() ?? "");
    await route.fulfill({ status: reply.status, body: await reply.text() });
  });
  return edge;
}

async function previewResize(): Promise<void> {
  await button("Resize").click();
  await dialog().getByRole("spinbutton").fill("2");
  await button("Preview").click();
}

const withSuccessor = (epoch: number): Partial<ClusterView> => {
  const replicas = [replicaView(), replicaView({ replica: 1, generation: 2 }), replicaView({ replica: 2 })];
  return { epoch, shards: [shardView({ replicas })] };
};

test("race: after a conflict, Replace plans again for its replica, but never for that replica's successor", async () => {
  const epochs: number[] = [];
  await page.route("**/admin/v1/topology*", (route) => {
    epochs.push(route.request().postDataJSON().epoch);
    return route.fulfill({ status: 409, json: { type: "/problems/epoch-conflict", title: "Topology has changed" } });
  });
  await send({});
  await button(`Replace ${FOLLOWER.name}`).click();
  for (const epoch of [1, 2]) {
    await send({ epoch });
    await Promise.all([page.waitForResponse("**/admin/v1/topology*"), button("Preview").click()]);
    await dialog().getByRole("alert").getByText("Topology has changed").waitFor();
  }
  expect(epochs).toEqual([1, 2]);
  await send(withSuccessor(3));
  expect(await button("Preview").isDisabled()).toBe(true);
  expect(await dialog().textContent()).toContain(`${FOLLOWER.name} is no longer part of the cluster`);
});

test("race: Make leader does not transfer the leadership to the successor of its replica", async () => {
  let transfers = 0;
  await page.route("**/transfer", (route) => {
    transfers += 1;
    return route.abort();
  });
  await send({});
  await page.getByTestId(`replica-${FOLLOWER.name}`).getByRole("button", { name: "Make leader" }).click();
  await send(withSuccessor(1));
  await button("Transfer leadership").click();
  expect(await dialog().getByRole("alert").textContent()).toContain("is no longer part of the cluster");
  expect(transfers).toBe(0);
});

test("race: an older view does not follow a newer one, unless the cluster has started anew", async () => {
  const shown = async (epoch: number, afterMs: number, slots: number, changed: Partial<ClusterView> = {}) => {
    const moves = { pending: [{ from: 0, to: 1, epoch: 1, slots }], cancelled: [] };
    await send({ epoch, recordedAt: START_MS + afterMs, moves, ...changed });
    return [await page.getByTestId("epoch").textContent(), await page.getByText("slots remaining").textContent()];
  };
  const newer = ["5", "200 slots remaining"];
  expect(await shown(5, 0, 200)).toEqual(newer);
  expect(await shown(5, -1_000, 300), "recorded earlier").toEqual(newer);
  expect(await shown(4, 1_000, 300), "recorded later, of an earlier topology").toEqual(newer);
  expect(await shown(4, 60_000, 300, { decisions: undefined }), "without the Directory").toEqual(newer);
  expect(await shown(6, -500, 100), "from a slow clock").toEqual(["6", "100 slots remaining"]);
  expect(await shown(1, 60_000, 512), "of a new cluster").toEqual(["1", "512 slots remaining"]);
});

test("race: the owners of the slots do not go back to an earlier epoch", async () => {
  let reads = 0;
  await page.route("**/admin/v1/slots", (route) => {
    const [epoch, owner] = reads++ === 0 ? [5, 1] : [4, 0];
    return route.fulfill({ json: { epoch, owners: new Array(1_024).fill(owner), moving: [] } });
  });
  await showView(page, "Overview");
  // The page starts a third read only after it has handled the second.
  while (reads < 3) await send({ epoch: 6, shards: [shardView(), shardView({ shard: 1 })] });
  expect(await page.getByRole("img", { name: /shard 1 owns 1,?024/ }).count()).toBe(1);
});

test("a Preview that cannot reach the Directory says that nothing was changed", async () => {
  const { admin } = await routeChanges();
  admin.isReachable = false;
  await send({});
  await previewResize();
  expect(await dialog().getByRole("alert").textContent()).toMatch(/Directory cannot be reached; nothing was changed$/);
});

test("the plan says that its slots wait, for as long as background work is paused", async () => {
  await routeChanges();
  await send({ background: { paused: true, resumesAt: START_MS + 3_600_000 } });
  await previewResize();
  const plan = dialog().getByTestId("plan");
  await plan.getByText("512 slots will move").waitFor();
  expect(await plan.textContent()).toMatch(/Background work is paused until .+\. No slot moves/);
  await send({});
  expect(await plan.textContent()).not.toContain("paused");
});

test("a fixed cluster says why it cannot be resized, unless it has yet to reach its size", async () => {
  await send({ shardRange: { min: 1, max: 1 } });
  expect(await button("Resize").isDisabled()).toBe(true);
  expect(await page.getByRole("main").textContent()).toContain("HALO_SHARDS allows only 1 shard. To resize");
  await send({ shardRange: { min: 2, max: 2 } });
  expect(await button("Resize").isDisabled()).toBe(false);
  expect(await page.getByRole("main").textContent()).not.toContain("HALO_SHARDS");
  await send({ moves: { pending: [{ from: 0, to: 1, epoch: 1, slots: 2 }], cancelled: [] } });
  expect(await button("Resize").isDisabled()).toBe(true);
  expect(await page.getByRole("main").textContent()).toContain("once the slots have moved");
});
