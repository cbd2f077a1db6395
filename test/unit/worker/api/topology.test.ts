// The administrative routes: what an operator is shown, what a change answers, and what is refused and changes nothing.

import { describe, expect, test } from "vitest";
import { edgeTopologyOf } from "../../../../routing/topology/edge-topology.ts";
import { withLists } from "../../../../routing/topology/slot-moves.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { connectionLost } from "../fake-world.ts";

const PATH = "/admin/v1/topology";
const ADD = { kind: "resize", epoch: 0, shards: 2 };
const REPLACE = { kind: "replace_replica", epoch: 0, shard: 0, replica: 0, region: "oc" };

function edge(range = "1-4") {
  const world = setUp({ HALO_SHARDS: range });
  world.port.onStatus = connectionLost;
  const post = (change: object, query = "") => world.call("POST", `${PATH}${query}`, {}, JSON.stringify(change));
  return { ...world, post };
}

describe("GET", () => {
  test("shows the document of the Directory, and what is still to move", async () => {
    const { call, post, admin } = edge();
    expect(await (await call("GET", PATH)).json()).toEqual({
      topology: JSON.parse(JSON.stringify(admin.current)),
      progress: { pending: [], cancelled: [] },
    });
    await post(ADD);
    const { progress } = (await (await call("GET", PATH)).json()) as { progress: object };
    expect(progress).toEqual({ pending: [{ from: 0, to: 1, epoch: 1, slots: 512 }], cancelled: [] });
    admin.current = withLists(admin.current, [], admin.current.moves ?? []);
    expect(await (await call("GET", PATH)).json()).toMatchObject({
      progress: { pending: [], cancelled: [{ from: 0, to: 1, epoch: 1, slots: 512 }] },
    });
  });
});

test("race: the moves stay visible if the edge learns a newer epoch while it reads the Directory", async () => {
  const { call, post, admin, topology } = edge();
  await post(ADD);
  admin.read = async () => {
    expect(topology.maybeInstall(edgeTopologyOf({ ...admin.current, epoch: 2 }))).toBe(true);
    return admin.current;
  };
  expect(await (await call("GET", "/admin/v1/cluster")).json()).toMatchObject({
    epoch: 1,
    moves: { pending: [{ slots: 512 }] },
  });
});

describe("POST", () => {
  test("publishes the change and says what moves", async () => {
    const { post, admin, topology } = edge();
    const reply = await post(ADD);
    expect(reply.status).toBe(200);
    expect(await reply.json()).toEqual({
      dryRun: false,
      epoch: 1,
      unreachable: [],
      plan: {
        movedSlots: 512,
        shards: [
          { shard: 0, slotsBefore: 1024, slotsAfter: 512 },
          { shard: 1, slotsBefore: 0, slotsAfter: 512 },
        ],
      },
    });
    expect(admin.current.moves).toHaveLength(512);
    // The edge that was asked routes by it at once.
    expect(topology.view.epoch).toBe(1);
  });

  test("as a dry run says the same and publishes nothing", async () => {
    const { post, admin } = edge();
    const planned = (await (await post(ADD, "?dry_run=true")).json()) as object;
    expect(admin.published).toEqual([]);
    const made = (await (await post(ADD, "?dry_run=false")).json()) as object;
    const { unreachable: _, ...same } = { ...made, dryRun: true } as unknown as { unreachable: unknown };
    expect(planned).toEqual(same);
  });

  test("of moves that are pending is possible for the replicas alone", async () => {
    const { post, admin } = edge();
    await post(ADD);
    const reply = await post({ kind: "replace_replica", epoch: 1, shard: 1, replica: 0, region: "oc" });
    expect(reply.status).toBe(200);
    expect(admin.current).toMatchObject({ epoch: 2, shards: [{}, { since: 2 }] });
  });
});

describe("a change is refused, and nothing changes:", () => {
  test.each<[string, "fresh" | "moving", object, number, string]>([
    ["for the current number", "fresh", { ...ADD, shards: 1 }, 409, "nothing-to-change"],
    ["for an old epoch", "moving", ADD, 409, "epoch-conflict"],
    ["for an epoch that has not been", "fresh", { ...ADD, epoch: 7 }, 409, "epoch-conflict"],
    ["two at once", "moving", { ...ADD, epoch: 1, shards: 3 }, 409, "moves-pending"],
    ["an unknown region", "fresh", { ...REPLACE, region: "mars" }, 422, "unknown-region"],
    ["an unknown shard", "fresh", { ...REPLACE, shard: 9 }, 422, "unknown-shard"],
    ["no kind of change", "fresh", { kind: "explode", epoch: 0 }, 400, "malformed-body"],
    [
      "a change that follows from a setting",
      "fresh",
      { kind: "set_replicas", epoch: 0, replicas: 5 },
      400,
      "malformed-body",
    ],
    ["without an epoch", "fresh", { kind: "resize", shards: 2 }, 400, "malformed-body"],
    ["a misspelt field", "fresh", { ...ADD, shrads: 2 }, 400, "malformed-body"],
    ["half a shard", "fresh", { ...ADD, shards: 2.5 }, 400, "malformed-body"],
    ["a count that is text", "fresh", { ...ADD, shards: "2" }, 400, "malformed-body"],
  ])("%s", async (_, preparation, change, status, slug) => {
    const { post, admin } = edge();
    if (preparation === "moving") await post(ADD);
    const before = admin.current;
    for (const query of ["?dry_run=true", ""]) {
      const reply = await post(change, query);
      expect(await problemOf(reply)).toMatchObject({ status, type: `/problems/${slug}`, detail: expect.any(String) });
      expect(admin.current).toBe(before);
    }
  });

  test.each([
    ["1-4", 5, "allows 1 to 4, got 5"],
    ["1-4", 0, "allows 1 to 4, got 0"],
    ["1", 2, "allows only 1, got 2"],
  ])("if HALO_SHARDS is %s and the count is %i", async (range, shards, detail) => {
    const { post, admin } = edge(range);
    for (const query of ["?dry_run=true", ""]) {
      expect(await problemOf(await post({ ...ADD, shards }, query))).toMatchObject({
        status: 422,
        detail: expect.stringContaining(`HALO_SHARDS ${detail}`),
      });
    }
    expect(admin.published).toEqual([]);
  });

  test("because the Directory cannot be reached", async () => {
    const { call, post, admin } = edge();
    admin.isReachable = false;
    for (const [reply, consequence] of [
      [await call("GET", PATH), "try again"],
      [await post(ADD), "a change may have been published all the same: read the topology"],
      [await post(ADD, "?dry_run=true"), "nothing was changed"],
    ] as const) {
      const detail = `the Directory cannot be reached; ${consequence}`;
      expect(await problemOf(reply)).toMatchObject({ status: 503, type: "/problems/unavailable", detail });
      expect(reply.headers.get("Retry-After")).toBe("1");
    }
  });

  test.each([
    ["POST", `${PATH}?dry_run=maybe`],
    ["POST", `${PATH}?dryrun=true`],
    ["GET", `${PATH}?epoch=1`],
  ])("by the query of %s %s", async (method, path) => {
    const { call, admin } = edge();
    const reply = await call(method, path, {}, method === "POST" ? JSON.stringify(ADD) : undefined);
    expect(await problemOf(reply)).toMatchObject({ status: 400, type: "/problems/malformed-query" });
    expect(admin.published).toEqual([]);
  });
});
