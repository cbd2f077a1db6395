// Ties a voter's identity to its storage. An object runs a member of a Raft group only after it has registered a random
// storage ID by the rules of wire/voter-registration.ts. It stores the outcome, and never asks again.

import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import type { ReplicaView, ShardView } from "../../routing/topology/topology-view.ts";
import { putWithFormat } from "../persistence/stored-format.ts";
import type { DirectoryClient } from "../wire/stubs/directory-client.ts";
import { type HaloEnv, stubOf } from "../wire/stubs/namespaces.ts";
import {
  isInitialVoter,
  LostStorageError,
  type RegistrationAnswer,
  type RegistrationOutcome,
  registrationOutcome,
  UnregisteredError,
  type VoterIdentity,
} from "../wire/voter-registration.ts";
import type { Retirement } from "./retirement.ts";

/**
 * Key of this object's storage ID in its key-value storage. Followed by a name, it is the key of the ID of another
 * initial voter, of which there are at most four.
 */
const STORAGE_ID_KEY = "storage_id";
const OUTCOME_KEY = "registration";

/** How often one attempt asks a registrar that fails or is silent. The object's next call starts another attempt. */
const ROUNDS_MAX = 3;
/** When a silent registrar is asked again. A later answer still counts. */
const ROUND_MS = 1_000;

/** Stands for the Directory among the names of registrars. */
const DIRECTORY = "directory";

interface GateParts {
  readonly env: HaloEnv;
  readonly storage: DurableObjectStorage;
  readonly directory: Pick<DirectoryClient, "registerVoter">;
  readonly retirement: Pick<Retirement, "assertNotRetired">;
  readonly timers: ReplicaTimers;
}

export class VoterGate {
  readonly #parts: GateParts;
  /** The answer of each registrar, by its name. */
  readonly #answers = new Map<string, RegistrationAnswer>();
  #onAnswer: (() => void) | undefined;
  #outcome: RegistrationOutcome | undefined;
  #registering: Promise<void> | undefined;

  constructor(parts: GateParts) {
    this.#parts = parts;
    this.#outcome = parts.storage.kv.get<RegistrationOutcome>(OUTCOME_KEY);
  }

  get isOpen(): boolean {
    return this.#outcome === "registered";
  }

  /** Resolves once this object is registered as `voter`. Rejects with UnregisteredError, or at a storage limit. */
  async pass(shard: ShardView, voter: ReplicaView): Promise<void> {
    if (this.#outcome === undefined) {
      this.#registering ??= this.#register(shard, voter).finally(() => {
        this.#registering = undefined;
      });
      await this.#registering;
    }
    if (this.#outcome === "erased") throw new LostStorageError(voter.name);
    if (!this.isOpen)
      throw new UnregisteredError("a new replica cannot start until the Directory and its peers have registered it");
  }

  /**
   * Records the storage ID of another initial voter. This object need not be registered itself, because all initial
   * voters start together.
   */
  record({ name, storageId }: VoterIdentity): RegistrationAnswer {
    return this.#storeOnce(`${STORAGE_ID_KEY}:${name}`, storageId) === storageId ? "accepted" : "conflict";
  }

  async #register(shard: ShardView, voter: ReplicaView): Promise<void> {
    const { directory, env, timers } = this.#parts;
    // Stores the ID before sending it, because the object may restart after a registrar has recorded it. The output
    // gate holds the calls until the ID is durable, so the next instance sends the same one.
    const identity = { name: voter.name, storageId: this.#storeOnce(STORAGE_ID_KEY, crypto.randomUUID()) };
    const isInitial = isInitialVoter(shard, voter);
    const peers = [...shard.replicas, ...(shard.former ?? [])].filter(
      (peer) => peer.name !== voter.name && (!isInitial || isInitialVoter(shard, peer)),
    );
    const askPeer = async (peer: ReplicaView): Promise<RegistrationAnswer> => {
      if (isInitial) return stubOf(env, peer).registerVoter(peer.name, identity);
      return (await stubOf(env, peer).hasVoter(peer.name, memberId(voter))) ? "conflict" : "accepted";
    };
    const decide = () =>
      registrationOutcome(shard, voter, {
        directory: this.#answers.get(DIRECTORY),
        peers: peers.map(({ name }) => this.#answers.get(name)),
      });
    for (let round = 0; round < ROUNDS_MAX && decide() === undefined; round++) {
      const decided = new Promise<void>((resolve) => {
        this.#onAnswer = () => decide() && resolve();
      });
      const asked = isInitial || this.#answers.get(DIRECTORY) === "unknown" ? peers : [];
      const calls = [
        this.#ask(DIRECTORY, () => directory.registerVoter(identity)),
        ...asked.map((peer) => this.#ask(peer.name, () => askPeer(peer))),
      ];
      await inTime(Promise.race([decided, Promise.allSettled(calls)]), ROUND_MS, timers);
    }
    const outcome = decide();
    if (outcome !== undefined) this.#outcome = this.#storeOnce(OUTCOME_KEY, outcome);
    if (outcome === "erased") log.error("replica_erased", { replica: voter.name });
  }

  async #ask(registrar: string, call: () => Promise<RegistrationAnswer>): Promise<void> {
    if (this.#answers.has(registrar)) return;
    this.#answers.set(registrar, await call());
    this.#onAnswer?.();
  }

  /** Stores `value` unless the key has one. Returns the stored value. */
  #storeOnce<Value>(key: string, value: Value): Value {
    const { retirement, storage } = this.#parts;
    // A wiped object has lost its records, so it must not accept a voter as new.
    retirement.assertNotRetired();
    const stored = storage.kv.get<Value>(key);
    if (stored === undefined) putWithFormat(storage, key, value);
    return stored ?? value;
  }
}
