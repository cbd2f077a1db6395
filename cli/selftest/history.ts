// Records a short history of concurrent clients, and has the checkers judge it.

import { type Halo, HaloPreconditionFailedError, HaloUnknownOutcomeError, text } from "../../client/index.ts";
import type { Consistency } from "../../client/wire/call-options.ts";
import type { ClientOperation, ConsistencyName } from "../../verification/checkers/client-operation.ts";
import { judge } from "../../verification/checkers/judge.ts";
import type { Connection } from "./connection.ts";
import { messageOf, type Outcome, outcomeOf } from "./outcome.ts";

const BOUND_MS = 1_000;
export const LEVELS: Readonly<Record<ConsistencyName, Consistency>> = {
  strong: "strong",
  bounded: { boundedMs: BOUND_MS },
  eventual: "eventual",
};
export const LEVEL_NAMES = Object.keys(LEVELS) as ConsistencyName[];

const KEYS = ["register-a", "register-b", "register-c"];
const CLIENTS = 6;
const ROUNDS = 12;
/** The share of operations that may end in an error. With more, the history proves too little. */
const ERROR_SHARE_MAX = 0.1;

type Invocation = Pick<ClientOperation, "op" | "key" | "level" | "value" | "expected" | "bound_ms">;
type Completion = Pick<ClientOperation, "outcome" | "result" | "met" | "version">;

export async function checkHistory(connection: Connection, namespace: string): Promise<Outcome> {
  const history = new History();
  const halo = connection.client(namespace);
  // Half of the clients make only strong reads, because only those test linearizability.
  const clients = Array.from({ length: CLIENTS }, (_, id) =>
    runClient(history, id, halo, id % 2 === 0 ? ["strong"] : LEVEL_NAMES),
  );
  await Promise.all(clients);
  for (const key of KEYS) await history.read(CLIENTS, halo, key, "strong");

  const { operations, errors } = history;
  const { violations, undecided } = judge(operations);
  const problems = [
    ...violations.map(({ checker, message, evidence }) => [`${checker}: ${message}`, ...evidence].join("\n  ")),
    ...undecided.map((key) => `the checker could not decide the history of ${key}`),
  ];
  if (errors.length > ERROR_SHARE_MAX * operations.length) {
    problems.unshift(`${errors.length} of ${operations.length} operations failed, for example: ${errors[0]}`);
  }
  const detail = `${operations.length} operations of ${CLIENTS} clients are linearizable, or meet their weaker level`;
  return outcomeOf(problems, errors.length === 0 ? detail : `${detail}; ${errors.length} ended in an error`);
}

/** Each round writes a key, reads it, and replaces the value that was read with a compare-and-set. */
async function runClient(history: History, id: number, halo: Halo, levels: readonly ConsistencyName[]) {
  for (let round = 0; round < ROUNDS; round++) {
    const key = KEYS[(id + round) % KEYS.length] as string;
    await history.write(id, halo, { op: "write", key, level: "strong", value: `${id}.${round}` });
    const expected = await history.read(id, halo, key, levels[round % levels.length] ?? "strong");
    if (expected === undefined) continue;
    await history.write(id, halo, { op: "cas", key, level: "strong", value: `${id}.${round}.cas`, expected });
  }
}

class History {
  readonly operations: ClientOperation[] = [];
  readonly errors: string[] = [];

  /** Returns the value. Undefined: there is none, or the read failed. */
  async read(client: number, halo: Halo, key: string, level: ConsistencyName): Promise<string | undefined> {
    const invocation = { op: "read", key, level, bound_ms: level === "bounded" ? BOUND_MS : undefined } as const;
    const { outcome, result } = await this.#record(client, invocation, async () => {
      // `met` is always set for an entry, because the client refuses a reply that reports no level.
      const entry = await halo.getEntry(key, text, { consistency: LEVELS[level] });
      const met = entry?.consistency?.split("=")[0] as ConsistencyName | undefined;
      return { outcome: "ok", result: entry?.value ?? null, version: entry?.version, met };
    });
    return outcome === "ok" ? (result ?? undefined) : undefined;
  }

  async write(client: number, halo: Halo, invocation: Invocation & { readonly value: string }): Promise<void> {
    const { key, value, expected } = invocation;
    const condition = typeof expected === "string" ? { ifValue: expected } : {};
    await this.#record(client, invocation, async () => {
      const { version, created } = await halo.set(key, value, text, condition);
      return { outcome: "ok", result: created ? "created" : "replaced", version };
    });
  }

  async #record(client: number, invocation: Invocation, run: () => Promise<Completion>): Promise<Completion> {
    const call_ns = nowNs();
    const completion = await run().catch((error): Completion => {
      if (error instanceof HaloPreconditionFailedError) {
        return { outcome: "fail", result: error.version === undefined ? "absent" : "mismatch", version: error.version };
      }
      this.errors.push(messageOf(error));
      return { outcome: error instanceof HaloUnknownOutcomeError ? "unknown" : "fail", result: "error" };
    });
    const return_ns = completion.outcome === "unknown" ? undefined : nowNs();
    this.operations.push({ client, ...invocation, call_ns, return_ns, ...completion });
    return completion;
  }
}

function nowNs(): number {
  return Math.round(performance.now() * 1e6);
}
