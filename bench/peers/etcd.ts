// Three etcd members with default settings, reached through etcd's HTTP gateway. Halo's strong read and replicated
// write are compared with them. Reads are linearizable. A put is on the disks of two members before it is answered.

import path from "node:path";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { until } from "../../tools/local/until.ts";
import type { Dialect } from "../mixes/dialect.ts";
import { type Peer, startPeer } from "./peer.ts";

const MEMBERS = ["m0", "m1", "m2"];
const START_TIMEOUT_MS = 30_000;

const base64 = (text: string) => Buffer.from(text).toString("base64");
const posted = (path: string, key: string, rest: object = {}) => {
  return { method: "POST", path, body: JSON.stringify({ key: base64(key), ...rest }) };
};

const GATEWAY: Dialect = {
  read: (key) => posted("/v3/kv/range", key),
  write: (key, text) => posted("/v3/kv/put", key, { value: base64(text) }),
  written: [200],
  textOf(reply) {
    const { kvs } = JSON.parse(reply.text()) as { kvs?: readonly { value: string }[] };
    return Buffer.from(kvs?.[0]?.value ?? "", "base64").toString("latin1");
  },
};

export async function startEtcd(directory: string): Promise<Peer | undefined> {
  return await startPeer(directory, {
    name: "etcd",
    program: "etcd",
    versionFlag: "--version",
    dialect: GATEWAY,
    async start(run, data) {
      const members = [];
      for (const name of MEMBERS) {
        const [client, peer] = [`http://${LOOPBACK}:${await freePort()}`, `http://${LOOPBACK}:${await freePort()}`];
        members.push({ name, client, peer });
      }
      const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(",");
      for (const { name, client, peer } of members) {
        const where = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`];
        const peers = [`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`];
        const data_dir = `--data-dir=${path.join(data, name)}`;
        run("etcd", [
          `--name=${name}`,
          data_dir,
          "--log-level=error",
          ...where,
          ...peers,
          `--initial-cluster=${cluster}`,
        ]);
      }
      return await leaderUrl(members.map(({ client }) => client));
    },
  });
}

interface Status {
  readonly leader?: string;
  readonly header: { readonly member_id: string };
}

/** Returns the leader's URL. Requests to the leader save etcd a hop. Halo's edge calls the leader directly too. */
async function leaderUrl(urls: readonly string[]): Promise<string> {
  const findLeader = async () => {
    for (const url of urls) {
      // `until` repeats the search if a member does not listen yet.
      const response = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
      const { leader, header } = (await response.json()) as Status;
      if (leader !== undefined && leader === header.member_id) return url;
    }
    return undefined;
  };
  return await until("etcd has a leader", findLeader, { timeoutMs: START_TIMEOUT_MS });
}
