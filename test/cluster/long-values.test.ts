import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { bytes } from "../../client/index.ts";
import { answeringReplicas, leaderOf, readStatus } from "../../tools/local/status.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { clientOf, retryingFetch } from "./support/cluster.ts";

const REGIONS = ["weur", "eeur", "enam"] as const;
/** In one row, and more than a call carries. */
const VALUE = Buffer.alloc(1_000_000, "long value ");
const LANES = 12;
/** Replies that each lane has got whole before the kill, and gets after it. */
const REPLIES_AROUND = 3;

let cluster: RegionCluster;
let dataDir: string;

beforeAll(async () => {
  dataDir = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  cluster = await startRegionCluster({ placement: "spread", shards: 1, dataDir, token: newToken() });
});

afterAll(async () => {
  await cluster?.stop();
  await rm(dataDir, { recursive: true, force: true });
});

async function request(method: string, consistency: string, body?: Buffer): Promise<Buffer> {
  // Halo-Balance bypasses the near cache, so that each value travels from a replica.
  const level = { "Halo-Consistency": consistency, "Halo-Balance": "nearest" };
  const headers = { Authorization: `Bearer ${cluster.token}`, ...level };
  const response = await retryingFetch(`${cluster.url}/v1/kv/long`, { method, headers, body });
  const reply = Buffer.from(await response.arrayBuffer());
  if (method === "GET") expect(response.headers.get("Content-Length")).toBe(String(VALUE.byteLength));
  if (!response.ok) throw new Error(`status ${response.status}: ${reply.toString().slice(0, 200)}`);
  return reply;
}

test("every reply is whole, also those that were on their way when their replica's process was killed", async () => {
  await clientOf(cluster).set("long", VALUE, bytes);
  // Race: an eventual read may reach a follower that does not have the value yet.
  const status = await until(
    "every replica has the value, and one leads",
    async () => {
      await request("GET", "strong");
      const seen = await readStatus(cluster);
      return answeringReplicas(seen).filter(({ keys }) => keys === 1).length === REGIONS.length && leaderOf(seen, 0);
    },
    { timeoutMs: TIMEOUT_MS },
  );
  const leader = REGIONS.find((region) => region === status.region);
  if (leader === undefined) throw new Error("the shard has no leader");
  const whole = new Array<number>(LANES).fill(0);
  let stopsAt = Number.POSITIVE_INFINITY;
  const lanes = whole.map(async (_, lane) => {
    while ((whole[lane] ?? 0) < stopsAt) {
      const reply = await request("GET", lane % 2 === 0 ? "strong" : "eventual");
      expect(reply.equals(VALUE)).toBe(true);
      whole[lane] = (whole[lane] ?? 0) + 1;
    }
  });
  await until("every lane has got some", () => whole.every((count) => count >= REPLIES_AROUND), {
    timeoutMs: TIMEOUT_MS,
  });
  await cluster.kill(leader);
  stopsAt = Math.max(...whole) + REPLIES_AROUND;
  await Promise.all(lanes);
  expect(Math.min(...whole)).toBe(stopsAt);
});
