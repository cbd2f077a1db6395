// What an operator does to a simulated deployment, through the administrative API as the command line does.

import { Admin } from "../../../cli/admin.ts";
import { variablesFor } from "../../../cli/recover.ts";
import { createCore } from "../../../client/requests/client-options.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { PROTOCOL_VERSION, type ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { publishChange, type TopologyChangePorts, tellSources } from "../../../durable/wire/stubs/topology-changes.ts";
import type { PublishReply } from "../../../durable/wire/topology-replies.ts";
import { homeOfObject } from "../../../routing/regions/homes.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import type { TopologyChange } from "../../../routing/topology/topology-change.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { ImportReply } from "../../../worker/admin/admin-schemas.ts";
import { type ShardView, standbysSchema } from "../../../worker/admin/admin-schemas.ts";
import { withChosenMoves } from "../chosen-moves.ts";
import { type Deployment, ORIGIN, TOKEN } from "./deployment.ts";
import type { ObjectHost } from "./object-host.ts";

const POLL_MS = 500;
const WAIT_MS_MAX = 20 * 60_000;

/** Moves chosen slots, or that of a key in the default namespace. `to` may depend on a slot's owner. */
export interface ChosenMoves {
  readonly kind: "move_slots";
  readonly to: number | ((owner: number) => number);
  readonly slots?: readonly number[];
  readonly key?: string;
}

export class Operator {
  readonly admin: Admin;
  readonly #deployment: Deployment;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.admin = new Admin(
      createCore({ url: ORIGIN, token: TOKEN, fetch: (url, init) => deployment.fetch(url, init) }),
    );
  }

  /** Lets simulated time pass until the condition holds. Throws if it does not within WAIT_MS_MAX. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const { time } = this.#deployment;
    for (const endMs = time.nowMs + WAIT_MS_MAX; !(await condition()); await time.pass(POLL_MS)) {
      if (time.nowMs > endMs) throw new Error(`timed out waiting until ${what}`);
    }
  }

  untilHibernated(): Promise<void> {
    return this.until("all objects hibernate", () =>
      [...this.#deployment.objects.values()].every((o) => !o.isInMemory),
    );
  }

  object(name: string | null | undefined): ObjectHost {
    const object = this.#deployment.objects.get(name ?? "");
    if (object === undefined) throw new Error(`there is no object ${name}`);
    return object;
  }

  status(name: string): Promise<ReplicaStatus> {
    const status = this.object(name).call("status", [{ v: PROTOCOL_VERSION, to: name }]);
    return this.#deployment.time.until(status as Promise<ReplicaStatus>);
  }

  /** The shards, once each has a leader. */
  async shards(): Promise<readonly ShardView[]> {
    let shards: readonly ShardView[] = [];
    await this.until("each shard has a leader", async () => {
      await this.#deployment.client({ namespace: "unused" }).count();
      ({ shards } = await this.admin.cluster());
      return shards.every(({ leader, slots }) => leader !== null || slots === 0);
    });
    return shards;
  }

  /** The Directory's topology. Unlike the administrative API, this wakes no shard that has slots to move. */
  published(): Promise<Topology> {
    const directory = [...this.#deployment.objects.values()].findLast(({ name }) => name.includes(":directory"));
    return this.#deployment.time.until(this.object(directory?.name).call("read", []) as Promise<Topology>);
  }

  /** The owner of each slot. */
  async slots(): Promise<readonly number[]> {
    return (await this.admin.topology()).topology.slots as readonly number[];
  }

  /** Publishes a change of the topology, without waiting for its effects. */
  async publish(change: TopologyChange | ChosenMoves): Promise<void> {
    if (change.kind === "move_slots") {
      const { key = "", slots = [slotOf(storedKey("", key))], to } = change;
      return this.#publishDirectly((current) => withChosenMoves(current, slots, to));
    }
    if (change.kind === "set_replicas") return this.#changeReplicas(change);
    await this.admin.change(change, { isDryRun: false, signal: new AbortController().signal });
  }

  async change(change: TopologyChange | ChosenMoves): Promise<void> {
    await this.publish(change);
    await this.untilSettled();
  }

  /** The API does not offer this change. It follows the steps with which the cluster converges to HALO_REPLICAS. */
  async #changeReplicas(change: TopologyChange): Promise<void> {
    const current = await this.#topology();
    const ports = {
      ...this.#directoryPorts(),
      status: ({ name }: ReplicaView) => this.status(name).catch(() => undefined),
    };
    const reply = await this.#deployment.time.until(publishChange(ports, change, current.epoch));
    if (reply.status !== "ok") throw new Error(JSON.stringify(reply));
  }

  /** Publishes a document that no change plans, and tells the sources of its moves. */
  async #publishDirectly(next: (current: Topology) => Topology): Promise<void> {
    const { publish, tell } = this.#directoryPorts();
    const current = await this.#topology();
    const reply = await publish(next(current), current.epoch);
    if (reply.status !== "ok") throw new Error(JSON.stringify(reply));
    await this.#deployment.time.until(tellSources(tell, reply.topology));
  }

  async #topology(): Promise<Topology> {
    return (await this.admin.topology()).topology as unknown as Topology;
  }

  #directoryPorts(): Omit<TopologyChangePorts, "status"> {
    const deployment = this.#deployment;
    return {
      read: () => this.#topology(),
      publish: (topology, epoch) => {
        // A later incarnation has a Directory of its own.
        const { name } =
          [...deployment.objects.values()].findLast((object) =>
            object.name.startsWith(`halo:${topology.cluster}:directory`),
          ) ?? {};
        const directory = this.object(name);
        return deployment.time.until(directory.call("publish", [topology, epoch]) as Promise<PublishReply>);
      },
      tell: ({ name, region }, epoch) => {
        const arrived = async () => {
          const object = deployment.addObject("HaloReplica", name, region);
          const args = [name, epoch];
          await deployment.onCall({ from: "operator", to: name, method: "topologyChanged", args, isRetried: false });
          await object.call("topologyChanged", args);
          return true;
        };
        return arrived().catch(() => false);
      },
    };
  }

  untilSettled(): Promise<void> {
    return this.until("no slot moves and all replicas vote", async () => {
      const { topology } = await this.admin.topology();
      if ((topology.moves ?? topology.cancelled) !== undefined) return false;
      return (await this.admin.cluster()).underReplicated.length === 0;
    });
  }

  async transferLeadership(shard: number, to: number): Promise<void> {
    await this.send("POST", `/admin/v1/shards/${shard}/transfer`, JSON.stringify({ to }));
  }

  /** Returns the export file: all segments, one after another. `onSegment` is called after each request. */
  async export(onSegment: () => void = () => {}): Promise<string> {
    let file = "";
    for (let query = ""; ; ) {
      file += await this.send("GET", `/admin/v1/export${query}`);
      onSegment();
      const { complete, cursor } = JSON.parse(file.slice(file.trimEnd().lastIndexOf("\n")));
      if (complete) return file;
      query = `?cursor=${cursor}`;
    }
  }

  async import(file: string, { includesEvictable = false } = {}): Promise<ImportReply> {
    const query = includesEvictable ? "?include_evictable=true" : "";
    return JSON.parse(await this.send("POST", `/admin/v1/import${query}`, file));
  }

  /** Makes every object outside `region` unreachable, and deploys the variables that `halo-cache recover` would set. */
  async loseHomeAndRecover(region: Region, { keepsIsolates = false } = {}): Promise<void> {
    for (const object of this.#deployment.objects.values()) {
      if (object.region !== region && homeOfObject(object.name) === undefined) object.stop();
    }
    const { incarnation, homeSetting } = await this.admin.read(`/admin/v1/standbys?region=${region}`, standbysSchema);
    this.#deployment.deploy(variablesFor(incarnation + 1, region, [], homeSetting), { keepsIsolates });
  }

  /** Returns the body of the reply. Throws unless its status is 200. */
  async send(method: string, path: string, body?: string): Promise<string> {
    const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json" };
    const response = await this.#deployment.fetch(`${ORIGIN}${path}`, { method, headers, body });
    const text = await response.text();
    if (response.status !== 200) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text;
  }
}
