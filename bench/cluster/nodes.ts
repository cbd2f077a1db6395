// Three processes of workerd in its experimental cluster mode. They share a bucket, each Durable Object runs in one of
// them, and any of them routes calls to it. Each process serves every store on a port of its own.

import { randomBytes } from "node:crypto";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { LoadTarget } from "../../tools/load/workload.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { readWorkerConfig, TOKEN_VARIABLE } from "../../tools/local/worker-config.ts";
import type { Stage } from "../harness/stage.ts";
import { untilListening } from "../peers/peer.ts";
import { type Bucket, freePorts } from "./bucket.ts";
import { type Child, startChild } from "./child.ts";
import { PROCESSES, STORES, type Store } from "./stores.ts";

export const CLUSTER_NAME = "bench";

export interface Nodes {
  /** By the number of the process. */
  readonly children: readonly Child[];
  target(store: Store, process: number): LoadTarget;
}

/** Starts an empty cluster. `name`: its folder, in the bucket and in the stage's directory. */
export async function startNodes(stage: Stage, workerd: string, bucket: Bucket, name: string): Promise<Nodes> {
  const directory = path.join(stage.directory, name);
  const [token, config] = [randomBytes(32).toString("hex"), path.join(directory, "config.capnp")];
  const bundle = await buildWorker("bench/cluster/worker.ts");
  const ports = await freePorts(PROCESSES.length * STORES.length);
  const portOf = (store: Store, process: number) => ports[process * STORES.length + STORES.indexOf(store)] ?? 0;
  const target = (store: Store, process: number) => {
    return { url: `http://${LOOPBACK}:${portOf(store, process)}`, headers: { Authorization: `Bearer ${token}` } };
  };
  mkdirSync(directory);
  copyFileSync(bundle, path.join(directory, "worker.mjs"));
  writeFileSync(config, configText(bucket, name, token));
  const children = PROCESSES.map((process) => {
    const home = path.join(directory, `process-${process}`);
    mkdirSync(path.join(home, "objects"), { recursive: true });
    const sockets = STORES.map((store) => `--socket-addr=${store}=${LOOPBACK}:${portOf(store, process)}`);
    const child = startChild({
      name: `workerd ${process}`,
      url: target("apart", process).url,
      directory: home,
      program: workerd,
      args: ["serve", "--experimental", "--directory-path=disk=objects", ...sockets, config],
      variables: { PROCESS: String(process) },
    });
    return stage.adopt(child);
  });
  await Promise.all(children.map((child, process) => untilListening(portOf("plain", process), child.process)));
  return { children, target };
}

function configText({ name, endpoint, keyId, secret }: Bucket, folder: string, token: string): string {
  const options = [
    `aws_endpoint=${endpoint}`,
    "aws_region=auto",
    `aws_access_key_id=${keyId}`,
    `aws_secret_access_key=${secret}`,
  ];
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  sockets = [${STORES.map((store) => `(name = "${store}", service = "${store}")`)}],
  services = [
    ${STORES.map((store) => serviceText(store, token)).join(",\n    ")},
    (name = "disk", disk = (writable = true)),
    (name = "internet", network = (allow = ["local"]))
  ],
  cluster = (
    bucket = "s3://${name}/${folder}",
    bucketOptions = ${JSON.stringify(options)},
    address = "${LOOPBACK}:0",
    key = "${randomBytes(32).toString("hex")}"
  )
);
`;
}

/** Returns the workerd configuration of one store. Halo gets the settings of wrangler.toml, but always one shard. */
function serviceText(store: Store, token: string): string {
  const { compatibilityDate, compatibilityFlags, classes, vars } = readWorkerConfig({
    [TOKEN_VARIABLE]: token,
    HALO_CLUSTER: CLUSTER_NAME,
    HALO_SHARDS: "1",
    HALO_REPLICAS: String(PROCESSES.length),
    STORE: store === "plain" ? "plain" : "halo",
  });
  const bindings = [
    ...Object.entries(vars).map(([name, text]) => `(name = "${name}", text = ${JSON.stringify(text)})`),
    '(name = "PROCESS", fromEnvironment = "PROCESS")',
    '(name = "BENCH_REPLICAS", durableObjectNamespace = "HaloReplica")',
    '(name = "BENCH_PLAIN", durableObjectNamespace = "PlainStore")',
  ];
  const namespaces = [...classes, "PlainStore"].map(
    (name) => `(className = "${name}", uniqueKey = "${store}-${name}", enableSql = true)`,
  );
  return `(name = "${store}", worker = (
      modules = [(name = "worker.mjs", esModule = embed "worker.mjs")],
      compatibilityDate = "${compatibilityDate}",
      compatibilityFlags = ${JSON.stringify(compatibilityFlags)},
      bindings = [${bindings}],
      durableObjectNamespaces = [${namespaces}],
      durableObjectStorage = (localDisk = "disk")
    ))`;
}
