// The clients of one store, and the history that they record. Each client repeats three steps: it writes a key that is
// never written again, writes a shared key, and reads a shared key. The keys that are written once reveal every lost
// write, because no later write hides the loss. The shared keys reveal stale reads and writes in a wrong order. No
// write is retried.

import { Recorder } from "../../test/chaos/recorder.ts";
import { readAnswer } from "../../test/chaos/reply.ts";
import { HttpConnection } from "../../tools/load/http-connection.ts";
import type { LoadTarget } from "../../tools/load/workload.ts";
import { pause, until } from "../../tools/local/until.ts";
import type { ClientOperation } from "../../verification/checkers/client-operation.ts";

/** The long timeout. It exceeds the deadline of Halo's edge, so that the client gets the edge's own answer. */
const PATIENT_MS = 8_000;
/** The short timeout. Its clients notice that a store is back while those with the long timeout still wait. */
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

  /** Starts two clients for each target, one with the long timeout and one with the short timeout. */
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
 * Chooses a client's next operation. After a failure, the client writes only new keys until it succeeds. Otherwise a
 * long pause would leave dozens of writes with an unknown outcome on a shared key, and each of them doubles the
 * checker's search for a valid order.
 */
function intentOf(client: number, step: number, hasFailed: boolean): Intent {
  const [value, key] = [`${client}-${step}`, `shared-${step % SHARED_KEYS}`];
  if (hasFailed || step % 3 === 0) return { op: "write", key: `once-${value}`, value };
  return step % 3 === 1 ? { op: "write", key, value } : { op: "read", key };
}
