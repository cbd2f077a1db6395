// ReplicaTransport over Durable Object RPC. Keeps one stub for each peer, because calls on one stub arrive in order. A
// stub that failed once always fails, so it is replaced.

import type { PeerMessage } from "../shard/peer-message.ts";
import type { Pong, ReplicaTransport, SnapshotPart, SnapshotPartReply } from "../shard/ports.ts";
import type { ReplicaNamespace } from "../wire/stubs/namespaces.ts";
import type { ReplicaRpc } from "../wire/stubs/replica-rpc.ts";

export interface Peer {
  readonly name: string;
  readonly namespace: ReplicaNamespace;
  readonly region: DurableObjectLocationHint;
}

/**
 * Methods that replicas call on each other. The platform's own stub types would wrap each part of a reply in a promise.
 */
type ReplicaStub = Pick<ReplicaRpc, "receive" | "receiveSnapshotPart" | "topologyChanged" | "ping">;

/**
 * Options of a stub whose failed calls are not repeated. The runtime's retries would hide a dead peer for seconds, and
 * the replication core retries by itself.
 */
const NO_RETRIES = { maxRetries: 0 };

/** Returns a new stub of a replica. Calls to other shards need no order, so each may use its own stub. */
export function stubOf(namespace: ReplicaNamespace, { name, region }: Omit<Peer, "namespace">): ReplicaRpc {
  return namespace.get(namespace.idFromName(name), {
    locationHint: region,
    retry: NO_RETRIES,
  }) as unknown as ReplicaRpc;
}

export class RpcTransport implements ReplicaTransport {
  readonly #peerOf: (member: string) => Peer | undefined;
  readonly #epoch: () => number;
  readonly #stubs = new Map<string, ReplicaStub>();

  /**
   * `peerOf`: finds a member's object in the topology. `epoch`: returns the epoch of that topology, which is sent with
   * each message.
   */
  constructor(peerOf: (member: string) => Peer | undefined, epoch: () => number) {
    this.#peerOf = peerOf;
    this.#epoch = epoch;
  }

  send(message: PeerMessage, trace?: string): Promise<readonly PeerMessage[]> {
    return this.#call(message.to, (stub, name) =>
      trace === undefined
        ? stub.receive(name, message, this.#epoch())
        : stub.receive(name, message, this.#epoch(), trace),
    );
  }

  sendSnapshotPart(part: SnapshotPart): Promise<SnapshotPartReply> {
    return this.#call(part.to, (stub, name) => stub.receiveSnapshotPart(name, part));
  }

  /** Tells a peer with an older topology the current epoch. Only a hint: if it gets lost, a later message repeats it. */
  tellEpoch(to: string): void {
    this.#call(to, (stub, name) => stub.topologyChanged(name, this.#epoch())).catch(() => undefined);
  }

  ping(to: string): Promise<Pong> {
    return this.#call(to, (stub, name) => stub.ping(name));
  }

  async #call<T>(to: string, run: (stub: ReplicaStub, name: string) => Promise<T>): Promise<T> {
    const peer = this.#peerOf(to);
    if (peer === undefined) throw new Error(`no replica ${to} in the topology`);
    const stub = this.#stubs.get(to) ?? stubOf(peer.namespace, peer);
    this.#stubs.set(to, stub);
    try {
      return await run(stub, peer.name);
    } catch (error) {
      if (this.#stubs.get(to) === stub) this.#stubs.delete(to);
      throw error;
    }
  }
}
