// The Durable Object class of replicas. Each call first passes the checks that let releases run side by side: the
// stored format, and what the request contains. replica-supervisor.ts does the work, and replica-rpc.ts describes the methods.

import { DurableObject } from "cloudflare:workers";
import { UnsupportedFormatError } from "../../common/format.ts";
import { reported } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { createTimers } from "../../common/time/timers.ts";
import type { Variables } from "../../settings/read.ts";
import { FormatGate } from "../persistence/format-gate.ts";
import { checkFormat } from "../persistence/stored-format.ts";
import { type Packed, pack, unpack } from "../wire/codec.ts";
import type { MoveReply, MoveRequest } from "../wire/move-protocol.ts";
import type { ProbeRequest } from "../wire/probe.ts";
import { EDGE_CALLS, type EdgeCall, type ReadRequest, type Refusal, type ShardHeader } from "../wire/protocol.ts";
import { assertInJurisdiction } from "../wire/stubs/namespaces.ts";
import type { ReplicaRpc } from "../wire/stubs/replica-rpc.ts";
import type { StepRequest } from "../wire/transaction-step.ts";
import { unsupportedIn } from "../wire/unsupported.ts";
import { replicaErrorContext } from "./error-context.ts";
import { refusalFor } from "./refusing-replica.ts";
import { ReplicaSupervisor } from "./replica-supervisor.ts";

type Args<Method extends Exclude<keyof ReplicaSupervisor, "name">> = Parameters<ReplicaSupervisor[Method]>;

const WRITING_CALLS: readonly EdgeCall[] = ["write", "batch", "purge"];

export class ReplicaObject extends DurableObject<Variables> implements ReplicaRpc {
  readonly #gate: FormatGate<ReplicaSupervisor>;
  readonly #timers = createTimers((error) => reported(error, replicaErrorContext("timer", ReplicaObject.nameOf(this))));
  #hasLoggedRefusal = false;
  /**
   * Whether this instance has refused a request because the quota of rows read is exhausted. The replica itself never
   * sees such a request.
   */
  #hasMetQuota = false;
  /** The name that the first call used for this object. In a local cluster, an object cannot read its own name. */
  #calledAs: string | undefined;

  constructor(ctx: DurableObjectState, env: Variables) {
    super(ctx, env);
    assertInJurisdiction(env, ctx.id);
    this.#gate = new FormatGate(
      ctx,
      (format) =>
        new ReplicaSupervisor(ctx, env, {
          format,
          name: ctx.id.name ?? this.#calledAs,
          timers: this.#timers,
          halt: (error) => this.#gate.close(error),
          refused: (reason) => this.#logRefusal(reason),
          isDiskFull: this.isDiskFull?.bind(this),
          volumeShare: this.volumeShare?.bind(this),
        }),
    );
  }

  static nameOf(object: ReplicaObject): string | undefined {
    return object.#gate.started?.name ?? object.ctx.id.name;
  }

  /** Whether the disk is nearly full. Only a host that can see its disk defines this, such as the container. */
  protected isDiskFull?(): boolean;

  /** The share of their space on that disk that all replicas use. */
  protected volumeShare?(): number;

  async ask(call: EdgeCall, packed: Packed): Promise<Packed> {
    const request = unpack<ShardHeader>(packed);
    const unsupported = EDGE_CALLS.includes(call) ? unsupportedIn(call, request) : "an unknown call";
    const refusal = this.#refusal(request.to, unsupported, WRITING_CALLS.includes(call));
    return pack(refusal ?? (await this.#gate.enter().ask(call, request)));
  }

  async reads(packed: Packed): Promise<Packed> {
    const requests = unpack<readonly ReadRequest[]>(packed);
    const unsupported = requests.map((request) => unsupportedIn("read", request)).find(Boolean);
    const refusal = this.#refusal(requests[0]?.to, unsupported);
    return pack(refusal === undefined ? await this.#gate.enter().reads(requests) : requests.map(() => refusal));
  }

  async move(request: MoveRequest): Promise<MoveReply> {
    return this.#refusal(request.to, unsupportedIn("move", request)) ?? this.#gate.enter().move(request);
  }

  async transact(packed: Packed): Promise<Packed> {
    const request = unpack<StepRequest>(packed);
    const refusal = this.#refusal(request.to, unsupportedIn("transact", request));
    return pack(refusal ?? (await this.#gate.enter().transact(request)));
  }

  #enter(name: string | undefined): ReplicaSupervisor {
    this.#calledAs ??= name;
    return this.#gate.enter();
  }

  /** Returns a refusal if the object must reject the request before doing anything, and otherwise undefined. */
  #refusal(name: string | undefined, unsupported: string | undefined, isWrite = false): Refusal | undefined {
    try {
      this.#enter(name);
      // Reads the storage before a write, so that an exhausted quota of rows read causes a refusal here. Later in the
      // write, the same error would leave the outcome unknown.
      if (isWrite) checkFormat(this.ctx.storage);
      if (unsupported === undefined) return undefined;
      throw new UnsupportedFormatError(this.#logRefusal(`a request of another release has ${unsupported}`));
    } catch (error) {
      const refusal = refusalFor(error, this.#timers.now());
      if (refusal === undefined) throw error;
      this.#hasMetQuota ||= refusal.status === "full";
      return refusal;
    }
  }

  /** Logs only the first refusal of an instance, because senders retry. Returns `reason`. */
  #logRefusal(reason: string): string {
    if (!this.#hasLoggedRefusal) log.warn("unsupported_message", { replica: this.ctx.id.name, reason });
    this.#hasLoggedRefusal = true;
    return reason;
  }

  // The other calls have no reply for a refusal, so they reject. Their callers treat the replica as unreachable.

  override async alarm(): Promise<void> {
    return this.#gate.enter().alarm();
  }

  async status(...args: Args<"status">) {
    const status = await this.#enter(args[0].to).status(...args);
    // Checks the quota again, because it may have been reset since the refusal.
    this.#hasMetQuota &&= this.#refusal(args[0].to, undefined, true)?.status === "full";
    return this.#hasMetQuota ? { ...status, limit: "quota" as const } : status;
  }

  async readReplica(...args: Args<"readReplica">) {
    return this.#enter(args[0]).readReplica(...args);
  }

  async slowLog(...args: Args<"slowLog">) {
    return this.#enter(args[0].to).slowLog(...args);
  }

  async transferLeadership(...args: Args<"transferLeadership">) {
    return this.#enter(args[0]).transferLeadership(...args);
  }

  async pauseBackground(...args: Args<"pauseBackground">) {
    return this.#enter(args[0]).pauseBackground(...args);
  }

  async receive(...args: Args<"receive">) {
    return this.#enter(args[0]).receive(...args);
  }

  async receiveSnapshotPart(...args: Args<"receiveSnapshotPart">) {
    return this.#enter(args[0]).receiveSnapshotPart(...args);
  }

  async reaches(...args: Args<"reaches">) {
    return this.#enter(args[0]).reaches(...args);
  }

  async forward(...args: Args<"forward">) {
    return this.#enter(args[0]).forward(...args);
  }

  async ping(...args: Args<"ping">) {
    return this.#enter(args[0]).ping(...args);
  }

  async probe(request: ProbeRequest, name: string) {
    return this.#enter(name).probe(request);
  }

  async topologyChanged(...args: Args<"topologyChanged">) {
    return this.#enter(args[0]).topologyChanged(...args);
  }

  async retire(...args: Args<"retire">) {
    return this.#enter(args[0]).retire(...args);
  }

  async supersede(...args: Args<"supersede">) {
    return this.#enter(args[0]).supersede(...args);
  }

  async expireStandby(name: string) {
    return this.#enter(name).expireStandby();
  }

  async compact(...args: Args<"compact">) {
    return this.#enter(args[0]).compact(...args);
  }

  async repair(...args: Args<"repair">) {
    return this.#enter(args[0].to).repair(...args);
  }

  async readStandby(...args: Args<"readStandby">) {
    return this.#enter(args[0]).readStandby(...args);
  }

  async storedTopology(name: string) {
    return this.#enter(name).storedTopology();
  }

  async storeTopology(name: string, ...args: Args<"storeTopology">) {
    return this.#enter(name).storeTopology(...args);
  }

  async hasPlan(name: string, ...args: Args<"hasPlan">) {
    return this.#enter(name).hasPlan(...args);
  }

  async registerVoter(name: string, ...args: Args<"registerVoter">) {
    return this.#enter(name).registerVoter(...args);
  }

  async hasVoter(...args: Args<"hasVoter">) {
    return this.#enter(args[0]).hasVoter(...args);
  }

  async storedStandby(...args: Args<"storedStandby">) {
    return this.#enter(args[0]).storedStandby(...args);
  }

  async handOver(...args: Args<"handOver">) {
    return this.#enter(args[0]).handOver(...args);
  }
}
