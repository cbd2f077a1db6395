// The promise of `getOrSet`: 1,000 concurrent misses of one key, from several Workers, run one loader. Each Worker is an
// isolate of its own over a service binding, in one workerd with a whole cluster; the origin counts who comes.

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { startCluster } from "./support/cluster.ts";

const WORKERS = 4;
const MISSES = 1_000;

let cluster: TemporaryCluster;
let origin: Server;
let originUrl: string;
let loads = 0;
const workers: string[] = [];

beforeAll(async () => {
  origin = createServer((_request, response) => {
    loads += 1;
    response.end(`load ${loads}`);
  }).listen(0, LOOPBACK);
  await once(origin, "listening");
  originUrl = `http://${LOOPBACK}:${(origin.address() as AddressInfo).port}/`;
  const workerPath = await buildWorker("test/cluster/support/stampede/worker.ts");
  const { compatibilityDate } = readWorkerConfig();
  const guests = [];
  for (let number = 0; number < WORKERS; number++) {
    const port = await freePort();
    const services = [{ binding: "HALO", service: "halo", entrypoint: "HaloEntrypoint" }];
    guests.push({ name: `guest-${number}`, workerPath, compatibilityDate, services, port });
    workers.push(`http://${LOOPBACK}:${port}/`);
  }
  cluster = await startCluster({ replicas: 1, guests });
});

afterAll(async () => {
  await cluster.stop();
  origin.close();
});

test("1,000 misses at once from four Workers run one loader, and everybody gets its value", async () => {
  const query = `?origin=${encodeURIComponent(originUrl)}&key=popular`;
  const replies = await Promise.all(
    Array.from({ length: MISSES }, async (_, number) => {
      const reply = await fetch(`${workers[number % WORKERS]}${query}`);
      return `${reply.status} ${await reply.text()}`;
    }),
  );
  const counts = new Map<string, number>();
  for (const reply of replies) counts.set(reply, (counts.get(reply) ?? 0) + 1);
  expect(Object.fromEntries(counts)).toEqual({ "200 load 1": MISSES });
  expect(loads).toBe(1);
});
