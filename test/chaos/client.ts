// One client of a chaos run. It has a connection and one operation at a time, on a few keys
// and at every consistency level. It follows the API's rules for clients: it repeats a write only with an idempotency
// key, and treats a broken connection as an unknown outcome. Sometimes it closes the connection early, as real clients
// do.

import type { Endpoint } from "../../cli/local/running.ts";
import { HttpConnection } from "../../tools/load/http-connection.ts";
import type { LoadRequest } from "../../tools/load/workload.ts";
import { pause } from "../../tools/local/until.ts";
import type { ClientOperation, ConsistencyName } from "../../verification/checkers/client-operation.ts";
import type { Dice } from "./dice.ts";
import { pathOf, target } from "./failover/load.ts";
import type { Recorder } from "./recorder.ts";
import { type Answer, readAnswer } from "./reply.ts";

/**
 * The usual timeout of a client. It exceeds the edge's deadline of 5 s, so that the client learns the edge's own
 * answer.
 */
const TIMEOUT_MS = 8_000;
/**
 * The timeout of a restless client. It is short, so that this client continues while others wait, and observes the
 * cluster during a fault.
 */
const RESTLESS_MS = 700;
/**
 * How long a client waits for a reply when it closes the connection early. A write takes about as long, so the
 * connection may end before or after the commit.
 */
const SHORT_TIMEOUT_MS = 8;
const SHORT_TIMEOUT_SHARE = 0.005;
/**
 * Mean pause between two operations of a client. Twelve clients then keep two cores busy, and every fault meets running
 * operations.
 */
const THINK_MEAN_MS = 12;
/** The pause after a failed operation. `Retry-After` has whole seconds, in which the client would observe nothing. */
const RETRY_PAUSE_MS = 20;
/** The share of writes that have an idempotency key. Such a write has at most TRIES_MAX attempts. */
const IDEMPOTENT_SHARE = 0.5;
const TRIES_MAX = 4;
const BOUNDS_MS = [50, 300, 2_000] as const;

type Kind = ConsistencyName | Exclude<ClientOperation["op"], "read">;

/** The kinds of operation and their weights in the random choice. */
const MIXED: readonly Kind[] = weighted({
  strong: 34,
  bounded: 18,
  eventual: 13,
  write: 16,
  cas: 14,
  delete: 5,
});
/**
 * Operations of clients that continue while others wait for a leader. Few of them are bounded reads, because these may
 * need a leader too.
 */
const LOWER_READS: readonly Kind[] = weighted({ bounded: 1, eventual: 8 });

function weighted(weights: Partial<Record<Kind, number>>): readonly Kind[] {
  return Object.entries(weights).flatMap(([kind, weight]) => Array<Kind>(weight).fill(kind as Kind));
}

interface Role {
  readonly deadlineMs: number;
  readonly kinds: readonly Kind[];
}

const STEADY: Role = { deadlineMs: TIMEOUT_MS, kinds: MIXED };
/** The roles of the clients. Client 0 has the first role, client 1 the second, and so on, in turn. */
export const ROLES: readonly Role[] = [
  STEADY,
  STEADY,
  { deadlineMs: RESTLESS_MS, kinds: MIXED },
  { deadlineMs: RESTLESS_MS, kinds: LOWER_READS },
];

/** What is known about an operation before its reply. */
export type Intent = Pick<ClientOperation, "op" | "key" | "value" | "expected" | "level" | "bound_ms">;

interface Seen {
  readonly value: string | null;
  readonly version: number | undefined;
}

export class ChaosClient {
  readonly name: string;
  readonly #recorder: Recorder;
  readonly #dice: Dice;
  readonly #keys: readonly string[];
  readonly #kinds: readonly Kind[];
  readonly #connection: HttpConnection;
  readonly #shortTimeout: HttpConnection;
  readonly #lastSeen = new Map<string, Seen>();
  #writes = 0;
  #reads = 0;
  #isStopped = false;
  /** The next operation of `run` waits for this. */
  #turn: Promise<unknown> = Promise.resolve();

  /** Creates a client. `number` decides its role. */
  constructor(number: number, endpoint: Endpoint, keys: readonly string[], recorder: Recorder, dice: Dice) {
    const { deadlineMs, kinds } = ROLES[number % ROLES.length] ?? STEADY;
    this.name = `c${number}`;
    this.#kinds = kinds;
    this.#recorder = recorder;
    this.#dice = dice;
    this.#keys = keys;
    this.#connection = new HttpConnection(target(endpoint), { timeoutMs: deadlineMs });
    this.#shortTimeout = new HttpConnection(target(endpoint), { timeoutMs: SHORT_TIMEOUT_MS });
  }

  /** Runs operations until `stop` is called. Resolves when the last operation has ended. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      const operation = this.#turn.then(() => this.perform(this.#drawIntent()));
      this.#turn = operation;
      const { outcome } = await operation;
      await pause(outcome === "ok" ? this.#dice.exponential(THINK_MEAN_MS) : RETRY_PAUSE_MS);
    }
  }

  /** Holds back the operations of `run`. Resolves after the current one, with the function that lets them go on. */
  async suspend(): Promise<() => void> {
    const current = this.#turn;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#turn = promise;
    await current;
    return resolve;
  }

  write(key: string): Promise<ClientOperation> {
    return this.perform({ op: "write", key, level: "strong", value: this.#nextValue() });
  }

  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#connection.close();
    this.#shortTimeout.close();
  }

  /** Runs one operation and records it. */
  async perform(intent: Intent): Promise<ClientOperation> {
    const call_ns = this.#recorder.nowNs();
    const idempotencyKey =
      intent.op !== "read" && this.#dice.chance(IDEMPOTENT_SHARE) ? `${this.name}-${call_ns}` : undefined;
    const request = this.#requestOf(intent, idempotencyKey);
    let answer = await this.#send(intent, request);
    for (let tries = 1; idempotencyKey !== undefined && answer.outcome === "unknown" && tries < TRIES_MAX; tries++) {
      await pause(RETRY_PAUSE_MS);
      answer = afterOpenAttempt(await this.#send(intent, request));
    }
    const operation: ClientOperation = {
      client: this.name,
      ...intent,
      call_ns,
      ...(answer.outcome === "unknown" ? {} : { return_ns: this.#recorder.nowNs() }),
      ...answer,
    };
    this.#recorder.record(operation);
    this.#remember(operation);
    return operation;
  }

  #drawIntent(): Intent {
    // Squaring makes a few keys hot, so that clients compete for them.
    const key = this.#keys[Math.floor(this.#dice.next() ** 2 * this.#keys.length)] ?? "";
    const kind = this.#dice.pick(this.#kinds);
    switch (kind) {
      case "write":
        return { op: "write", key, value: this.#nextValue(), level: "strong" };
      case "delete":
        return { op: "delete", key, level: "strong" };
      case "cas": {
        const seen = this.#lastSeen.get(key);
        if (seen === undefined) return { op: "read", key, level: "strong" };
        return { op: "cas", key, expected: seen.value, value: this.#nextValue(), level: "strong" };
      }
      case "bounded":
        return { op: "read", key, level: "bounded", bound_ms: this.#dice.pick(BOUNDS_MS) };
      default:
        return { op: "read", key, level: kind };
    }
  }

  #requestOf(intent: Intent, idempotencyKey: string | undefined): LoadRequest {
    const { op, key, value, expected, level, bound_ms } = intent;
    const headers: Record<string, string> = { "Content-Type": "text/plain" };
    if (idempotencyKey !== undefined) headers["Idempotency-Key"] = idempotencyKey;
    if (op === "cas" && expected === null) headers["If-None-Match"] = "*";
    if (op === "cas" && expected !== null) headers["If-Match"] = `"${this.#lastSeen.get(key)?.version}"`;
    if (op !== "read") return { method: op === "delete" ? "DELETE" : "PUT", path: pathOf(key), headers, body: value };
    headers["Halo-Consistency"] = level === "bounded" ? `bounded=${bound_ms}` : level;
    // Every second read bypasses the near cache, so that followers and read replicas meet every fault too.
    if (this.#reads++ % 2 === 0) headers["Halo-Balance"] = "nearest";
    return { method: "GET", path: pathOf(key), headers };
  }

  async #send({ op }: Intent, request: LoadRequest): Promise<Answer> {
    const hasShortTimeout = this.#dice.chance(SHORT_TIMEOUT_SHARE);
    const outcome = await (hasShortTimeout ? this.#shortTimeout : this.#connection).request(request);
    const { answer, isUnexpected } = readAnswer(op, outcome);
    if (hasShortTimeout && outcome.kind === "failure") return { outcome: "unknown", result: "hung up" };
    if (isUnexpected) this.#recorder.recordUnexpected(`${op}: ${answer.result}`);
    return answer;
  }

  /** Remembers the value that a later compare-and-swap will expect. */
  #remember({ op, key, value, outcome, result, version }: ClientOperation): void {
    if (outcome !== "ok") {
      // Forgets the value after a failed write, because only a new read tells which value the key has now.
      if (op !== "read") this.#lastSeen.delete(key);
    } else if (op === "read") this.#lastSeen.set(key, { value: result ?? null, version });
    else this.#lastSeen.set(key, { value: value ?? null, version });
  }

  #nextValue(): string {
    this.#writes += 1;
    return `${this.name}-${this.#writes}`;
  }
}

/**
 * Returns the outcome of a write that was repeated while its earlier attempt may still be applied. If the repetition
 * was refused, the outcome stays unknown. Any other answer holds for both attempts, because the shard remembers the
 * outcome by idempotency key.
 */
function afterOpenAttempt(answer: Answer): Answer {
  const isDecided = answer.outcome === "ok" || answer.result === "mismatch" || answer.result === "absent";
  return isDecided ? answer : { outcome: "unknown", result: answer.result };
}
