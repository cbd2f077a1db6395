// Only the gets of a batch may go to relays. Every other operation must reach the shard, also if it returns a value.

import { expect, test } from "vitest";
import { text } from "../../../client/index.ts";
import type { OPERATIONS } from "../../../worker/v1/schemas/operations.ts";
import { crowdOf, edgeCallsDuring, untilRelayed, withLowThresholds } from "../relay-crowd.ts";

/** The fields of an operation, its result, and what it leaves of the value "1". */
type Case = readonly [fields: object, result: object, after: string | undefined];

const PREVIOUS = { status: 200, previous: { value: { text: "1" } } };
const CHANGES: Record<keyof typeof OPERATIONS, readonly Case[]> = {
  set: [
    [{ value: { text: "2" } }, { status: 204 }, "2"],
    [{ value: { text: "2" }, returnPrevious: true }, PREVIOUS, "2"],
    [{ value: { text: "2" }, ifAbsent: true }, { status: 412 }, "1"],
  ],
  delete: [
    [{}, { status: 204, existed: true }, undefined],
    [{ returnPrevious: true }, PREVIOUS, undefined],
  ],
  touch: [[{ expiresAt: 0 }, { status: 204 }, undefined]],
  increment: [[{}, { status: 200, value: "2" }, "2"]],
  append: [[{ value: { text: "2" } }, { status: 204 }, "12"]],
};
const GET = { op: "get", key: "k" };

test("a batch applies every kind of change to a crowded shard, alone and beside a get, and relays only gets", () =>
  withLowThresholds({ HALO_REPLICAS: "1" }, async (cluster) => {
    const { halo, operator } = cluster;
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => Promise.all(crowd.map((one) => one.get("k", text))));
    const send = async (...operations: readonly object[]) => {
      let body = "";
      const { relayed } = await edgeCallsDuring(cluster, async () => {
        body = await operator.send("POST", "/v1/batch", JSON.stringify({ operations }));
      });
      return { results: JSON.parse(body).results, isRelayed: relayed.length > 0 };
    };
    const got = (value: string | undefined) => (value === undefined ? { status: 404 } : { value: { text: value } });
    for (const [op, cases] of Object.entries(CHANGES)) {
      for (const [fields, result, after] of cases) {
        const change = { op, key: "k", ...fields };
        const name = JSON.stringify(change);
        await halo.set("k", "1", text);
        expect(await send(change), name).toMatchObject({ results: [result], isRelayed: false });
        expect(await send(GET), name).toMatchObject({ results: [got(after)], isRelayed: true });
        await halo.set("k", "1", text);
        const results = [result, got(after)];
        expect(await send(change, GET), name).toMatchObject({ results, isRelayed: false });
      }
    }
  }));
