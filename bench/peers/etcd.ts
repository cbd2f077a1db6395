// Three etcd members, reached through etcd's HTTP gateway. Halo's strong read and replicated
// write are compared with them. Reads are linearizable. A put is on the disks of two members before it is answered.

import path from "node:path";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { signal, untilGone } from "../../tools/local/runtime/processes.ts";
import { until } from "../../tools/local/until.ts";
import type { Stage } from "../harness/stage.ts";
import type { Dialect } from "../mixes/dialect.ts";
import type { Group, Leader } from "./failover/group.ts";
import { type Peer, startPeer, versionOf } from "./peer.ts";

const MEMBERS = ["m0", "m1", "m2"];
const START_TIMEOUT_MS = 30_000;
const ASK_TIMEOUT_MS = 2_000;
/** The ratio of etcd's default election timeout to its default heartbeat interval. */
const HEARTBEATS_PER_TIMEOUT = 10;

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

interface Member {
  readonly url: string;
  /** Starts the process, with its data if it has run before. Returns its id. */
  readonly launch: () => number;
  pid: number;
}

/** Returns a version such as 3.4.23, or undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  return versionOf("etcd", "--version")?.split(" ").at(-1);
}

/** Starts etcd with its default settings. */
export async function startEtcd(directory: string): Promise<Peer | undefined> {
  return await startMembers(directory, "etcd", []);
}

/**
 * Starts etcd for the failover benchmark. It turns on pre-votes, which keep a returning member from causing an
 * election, and are the default only since etcd 3.5.
 */
export async function startEtcdGroup(stage: Stage, electionMs: number): Promise<Group> {
  const timeouts = [`--election-timeout=${electionMs}`, `--heartbeat-interval=${electionMs / HEARTBEATS_PER_TIMEOUT}`];
  const group = await startMembers(stage.directory, `etcd-${electionMs}`, ["--pre-vote", ...timeouts]);
  if (group === undefined) throw new Error("etcd is not installed");
  return stage.adopt(group);
}

async function startMembers(
  directory: string,
  name: string,
  flags: readonly string[],
): Promise<(Peer & Group) | undefined> {
  const members: Member[] = [];
  const started = await startPeer(directory, {
    name,
    program: "etcd",
    versionFlag: "--version",
    dialect: GATEWAY,
    async start(run, data) {
      const addresses = [];
      for (const name of MEMBERS) {
        const [client, peer] = [`http://${LOOPBACK}:${await freePort()}`, `http://${LOOPBACK}:${await freePort()}`];
        addresses.push({ name, client, peer });
      }
      const cluster = `--initial-cluster=${addresses.map(({ name, peer }) => `${name}=${peer}`).join(",")}`;
      for (const { name, client, peer } of addresses) {
        const own = [`--name=${name}`, `--data-dir=${path.join(data, name)}`, "--log-level=error"];
        const where = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`];
        const peers = [`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`];
        const launch = () => Number(run("etcd", [...own, ...where, ...peers, cluster, ...flags]).pid);
        members.push({ url: client, launch, pid: launch() });
      }
      // Returns the leader's URL, which saves etcd a hop. That is fair, because Halo's edge calls its leader directly.
      return (await untilLeader(members)).target.url;
    },
  });
  return started && { ...started, dialect: GATEWAY, leader: () => untilLeader(members) };
}

interface Status {
  readonly leader?: string;
  readonly raftAppliedIndex?: string;
  readonly header: { readonly member_id: string };
}

/** Throws if the member does not listen yet. */
async function statusOf({ url }: Member): Promise<Status> {
  const request = { method: "POST", body: "{}", signal: AbortSignal.timeout(ASK_TIMEOUT_MS) };
  return (await (await fetch(`${url}/v3/maintenance/status`, request)).json()) as Status;
}

async function untilLeader(members: readonly Member[]): Promise<Leader> {
  const findLeader = async () => {
    for (const member of members) {
      const { leader, header } = await statusOf(member);
      if (leader !== undefined && leader === header.member_id) return member;
    }
    return undefined;
  };
  const leader = await until("etcd has a leader", findLeader, { timeoutMs: START_TIMEOUT_MS });
  return {
    target: leader,
    survivors: members.filter((member) => member !== leader),
    async strike(fault) {
      signal(leader.pid, fault === "kill" ? "SIGKILL" : "SIGSTOP");
      if (fault === "kill") await untilGone([leader.pid]);
    },
    async recover(fault) {
      if (fault === "kill") leader.pid = leader.launch();
      else signal(leader.pid, "SIGCONT");
      const all = await until("all members answer", () => Promise.all(members.map(statusOf)), {
        timeoutMs: START_TIMEOUT_MS,
      });
      const expected = Math.max(...all.map(({ raftAppliedIndex = 0 }) => Number(raftAppliedIndex)));
      const hasApplied = async () => Number((await statusOf(leader)).raftAppliedIndex) >= expected;
      await until("the former leader has caught up", hasApplied, { timeoutMs: START_TIMEOUT_MS });
    },
  };
}
