// ReplicaTransport over Durable Object RPC. Keeps one stub for each peer, because calls on one stub arrive in order. A
// stub that failed once always fails, so it is replaced.

import type { Ownership } from "../shard/ownership.ts";
import type { PeerMessage } from "../shard/peer-message.ts";
import type { Pong, ReplicaTransport, SnapshotPart, SnapshotPartReply } from "../shard/ports.ts";
import { type HaloEnv, stubOf } from "../wire/stubs/namespaces.ts";
import type { ReplicaRpc } from "../wire/stubs/replica-rpc.ts";

export class RpcTransport implements ReplicaTransport {
  readonly #env: HaloEnv;
  readonly #ownership: Ownership;
  readonly #shard: number;
  readonly #stubs = new Map<string, ReplicaRpc>();

  constructor(env: HaloEnv, ownership: Ownership, shard: number) {
    this.#env = env;
    this.#ownership = ownership;
    this.#shard = shard;
  }

  send(message: PeerMessage, trace?: string): Promise<readonly PeerMessage[]> {
    return this.#call(message.to, (stub, name) => stub.receive(name, message, this.#ownership.epoch, trace));
  }

  sendSnapshotPart(part: SnapshotPart): Promise<SnapshotPartReply> {
    return this.#call(part.to, (stub, name) => stub.receiveSnapshotPart(name, part));
  }

  /** Tells a peer with an older topology the current epoch. Only a hint: if it gets lost, a later message repeats it. */
  tellEpoch(to: string): void {
    this.#call(to, (stub, name) => stub.topologyChanged(name, this.#ownership.epoch)).catch(() => undefined);
  }

  ping(to: string): Promise<Pong> {
    return this.#call(to, (stub, name) => stub.ping(name));
  }

  async #call<T>(to: string, run: (stub: ReplicaRpc, name: string) => Promise<T>): Promise<T> {
    const peer = this.#ownership.peer(this.#shard, to);
    if (peer === undefined) throw new Error(`no replica ${to} in the topology`);
    const stub = this.#stubs.get(to) ?? stubOf(this.#env, peer);
    this.#stubs.set(to, stub);
    try {
      return await run(stub, peer.name);
    } catch (error) {
      if (this.#stubs.get(to) === stub) this.#stubs.delete(to);
      throw error;
    }
  }
}
