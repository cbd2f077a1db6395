// The S3 bucket in which workerd's cluster mode keeps its leases and the objects' data. One process of SeaweedFS serves
// it, on free ports of loopback and without telemetry.

import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import path from "node:path";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { until } from "../../tools/local/until.ts";
import type { Stage } from "../harness/stage.ts";
import { untilListening } from "../peers/peer.ts";
import { startChild } from "./child.ts";

const NAME = "halo";
const START_TIMEOUT_MS = 90_000;
/** The servers within SeaweedFS. Each has one port for HTTP and one for gRPC. */
const SERVERS = ["master", "volume", "filer", "s3"] as const;

export interface Bucket {
  readonly name: string;
  readonly endpoint: string;
  readonly keyId: string;
  readonly secret: string;
}

/** Returns different free ports. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await freePort());
  return [...ports];
}

export async function startBucket(stage: Stage): Promise<Bucket> {
  const ports = await freePorts(2 * SERVERS.length);
  const servers = SERVERS.map((name, at) => ({ name, http: ports[2 * at] ?? 0, grpc: ports[2 * at + 1] ?? 0 }));
  const portOf = (server: (typeof SERVERS)[number]) => servers.find(({ name }) => name === server)?.http ?? 0;
  const bucket = { name: NAME, endpoint: `http://${LOOPBACK}:${portOf("s3")}`, keyId: NAME, secret: randomUUID() };
  const child = startChild({
    name: "SeaweedFS",
    url: bucket.endpoint,
    directory: path.join(stage.directory, "seaweedfs"),
    program: "weed",
    args: [
      ...["server", "-s3", "-dir=.", `-ip=${LOOPBACK}`, `-ip.bind=${LOOPBACK}`, "-master.telemetry=false"],
      ...servers.flatMap(({ name, http, grpc }) => [`-${name}.port=${http}`, `-${name}.port.grpc=${grpc}`]),
      ...["-s3.port.iceberg=0", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"],
      // The bucket and SeaweedFS's own log each take seven volumes. The default limit is eight.
      "-volume.max=32",
    ],
    variables: { AWS_ACCESS_KEY_ID: bucket.keyId, AWS_SECRET_ACCESS_KEY: bucket.secret },
    // Removes the sockets that SeaweedFS leaves behind. It has no option to create them in another directory.
    cleanUp() {
      for (const { name, grpc } of servers) rmSync(`/tmp/seaweedfs-${name}-grpc-${grpc}.sock`, { force: true });
    },
  });
  stage.adopt(child);
  await untilListening(portOf("s3"), child.process);
  // A bucket is a folder of the filer. A first file creates it, and shows that SeaweedFS can store data.
  const file = `http://${LOOPBACK}:${portOf("filer")}/buckets/${NAME}/ready`;
  const isStored = async () => (await fetch(file, { method: "PUT", body: "ready" })).ok;
  await until("SeaweedFS stores a file", isStored, { timeoutMs: START_TIMEOUT_MS, everyMs: 250 });
  return bucket;
}
