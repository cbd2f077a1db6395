// The clients of one store, and the history that they record. Each client in turn writes a key that is never written
// again, writes a shared key, and reads a shared key. The first kind shows every lost write, because no later write
// hides it. The shared keys show stale reads and writes in a wrong order. No write is repeated.

import { Recorder } from "../../test/chaos/recorder.ts";
import { readAnswer } from "../../test/chaos/reply.ts";
import { HttpConnection } from "../../tools/load/http-connection.ts";
import type { LoadTarget } from "../../tools/load/workload.ts";
import { pause, until } from "../../tools/local/until.ts";
import type { ClientOperation } from "../../verification/checkers/client-operation.ts";

/** Longer than the deadline of Halo's edge, so that the client gets the edge's own answer. */
const PATIENT_MS = 8_000;
/** Clients with this timeout notice that a store is back while the others still wait for a reply. */
const RESTLESS_MS = 1_000;
/** The pause between two operations of a client. Each write goes to the bucket, and two cores must keep up. */
const THINK_MS = 100;
const SHARED_KEYS = 4;
const READ_BACK_TIMEOUT_MS = 30_000;

type Intent = Pick<ClientOperation, "op" | "key" | "value">;

export class Clients {
  readonly #recorder: Recorder;
  readonly #targets: readonly LoadTarget[];
  readonly #running: Promise<unknown>;
  #isStopped = false;

  /** Starts a patient and a restless client for each target. */
  static async start(targets: readonly LoadTarget[]): Promise<Clients> {
    return new Clients(await Recorder.open(undefined), targets);
  }

  private constructor(recorder: Recorder, targets: readonly LoadTarget[]) {
    this.#recorder = recorder;
    this.#targets = targets;
    const connections = [PATIENT_MS, RESTLESS_MS].flatMap((timeoutMs) =>
      targets.map((target) => new HttpConnection(target, { timeoutMs })),
    );
    this.#running = Promise.all(connections.map((connection, number) => this.#run(number, connection)));
  }

  get history(): readonly ClientOperation[] {
    return this.#recorder.operations;
  }

  /** The time on the clock of the history. */
  nowNs(): number {
    return this.#recorder.nowNs();
  }

  /** Resolves when the last operation has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Reads every key that a client has tried to write. Call it after `stop`. Throws if a key stays unreadable. */
  async readBack(): Promise<void> {
    const keys = [...new Set(this.history.map(({ key }) => key))];
    const readSome = async (target: LoadTarget, number: number) => {
      const connection = new HttpConnection(target, { timeoutMs: PATIENT_MS });
      try {
        for (let key = keys.pop(); key !== undefined; key = keys.pop()) {
          const intent = { op: "read", key } as const;
          const isRead = async () => (await this.#perform(`last-${number}`, connection, intent)).outcome === "ok";
          await until(`the last read of ${key}`, isRead, { timeoutMs: READ_BACK_TIMEOUT_MS });
        }
      } finally {
        connection.close();
      }
    };
    await Promise.all(this.#targets.map(readSome));
  }

  async #run(number: number, connection: HttpConnection): Promise<void> {
    let hasFailed = false;
    // The clients begin at different steps, so that they do not all read at the same time.
    for (let step = number; !this.#isStopped; step += 1) {
      const { outcome } = await this.#perform(`c${number}`, connection, intentOf(number, step, hasFailed));
      hasFailed = outcome !== "ok";
      await pause(THINK_MS);
    }
    connection.close();
  }

  async #perform(client: string, connection: HttpConnection, intent: Intent): Promise<ClientOperation> {
    const { op, key, value } = intent;
    const call_ns = this.nowNs();
    const reply = await connection.request({
      method: op === "read" ? "GET" : "PUT",
      path: `/v1/kv/${key}`,
      body: value,
    });
    const { answer } = readAnswer(op, reply);
    const end = answer.outcome === "unknown" ? {} : { return_ns: this.nowNs() };
    const operation: ClientOperation = { client, ...intent, level: "strong", call_ns, ...end, ...answer };
    this.#recorder.record(operation);
    return operation;
  }
}

/**
 * After a failure, a client uses only new keys until it succeeds. Each write with an unknown outcome doubles the search
 * for an order of its key, and a long pause would put dozens of them on a shared key.
 */
function intentOf(client: number, step: number, hasFailed: boolean): Intent {
  const [value, key] = [`${client}-${step}`, `shared-${step % SHARED_KEYS}`];
  if (hasFailed || step % 3 === 0) return { op: "write", key: `once-${value}`, value };
  return step % 3 === 1 ? { op: "write", key, value } : { op: "read", key };
}
