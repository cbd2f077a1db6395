// Each command of the API as one operation on its own key, for counting the rows that it writes. A command throws if
// the reply is wrong: a refused one writes nothing, and would look cheap.

import { setTimeout } from "node:timers/promises";

export interface Sent {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  readonly json?: object;
}

/** Sends one request. Throws unless the reply has the expected status; "any" accepts every success. */
export type Send = (method: string, path: string, expected: number | "any", sent?: Sent) => Promise<Response>;

export interface Command {
  readonly title: string;
  /** Ids of the operations in the table of routes. */
  readonly routes: readonly string[];
  /** Prepares `key` for the command. Its work is not counted. */
  readonly prepare?: (send: Send, key: string) => Promise<unknown>;
  /** Runs one operation. No other operation uses `key`. */
  readonly run: (send: Send, key: string, at: number) => Promise<unknown>;
  /** Largest number of runs, for commands with large values or many operations. */
  readonly operationsMax?: number;
  /**
   * Multiplies the number of runs. More runs reduce the effect of the first and last concurrent ones, which share few
   * rows with others. Default: 1.
   */
  readonly operationsFactor?: number;
  /** Number of operations in one run. Default: 1. */
  readonly operationsPerRun?: number;
  /** Whether the command fills so much memory that replicas take checkpoints while it runs. */
  readonly makesCheckpoints?: boolean;
}

/** Costs per operation, over all replicas. */
export interface Cost {
  readonly command: string;
  readonly rows_per_op: number;
  readonly calls_per_op: number;
  readonly rows_per_op_together: number;
  readonly calls_per_op_together: number;
}

const VALUE = "v".repeat(100);
const OTHER = "w".repeat(100);
const LARGE_BYTES = 3 * 1024 * 1024;
const BATCH = 50;
const CALLS_PER_SECOND = 50;

const kv = (key: string) => `/v1/kv/${key}`;
const lock = (key: string) => `/v1/locks/${key}`;
const write = (send: Send, key: string) => send("PUT", kv(key), 201, { body: VALUE });
const numbered = (key: string) => Array.from({ length: BATCH }, (_, at) => `${key}/${at}`);
const setAll = (send: Send, key: string) =>
  send("POST", "/v1/batch", 200, {
    json: { operations: numbered(key).map((each) => ({ op: "set", key: each, value: { text: VALUE } })) },
  });
const locked = async (send: Send, key: string): Promise<number> => {
  const reply = await send("POST", lock(key), 201, { json: { ttlMs: AN_HOUR_MS } });
  return ((await reply.json()) as { token: number }).token;
};
const granted = async (send: Send, key: string): Promise<Record<string, string>> => {
  const reply = await send("GET", kv(key), 404, { headers: { "Halo-Fill": "lease" } });
  return { "Halo-Fill-Token": reply.headers.get("Halo-Fill-Token") ?? "" };
};
/** Fencing tokens of the prepared locks, by the name of the lock. */
const tokens = new Map<string, number>();
const prepareLock = async (send: Send, key: string) => tokens.set(key, await locked(send, key));

type Step = Command["run"];

/** Defines a command. `routes`: ids separated by spaces. `prepare`: absent if the key does not have to exist. */
function command(
  title: string,
  routes: string,
  run: Step,
  prepare?: Command["prepare"],
  more?: Partial<Command>,
): Command {
  return { title, routes: routes.split(" "), run, ...(prepare !== undefined && { prepare }), ...more };
}

/** Defines a command that needs an existing value. */
function onValue(title: string, route: string, run: Step): Command {
  return command(title, route, run, write);
}

const AN_HOUR = { "Cache-Control": "max-age=3600" };
const AN_HOUR_MS = 3_600_000;

export const COMMANDS: readonly Command[] = [
  onValue("GET, strong", "getValue", (send, key) => send("GET", kv(key), 200)),
  onValue("HEAD", "headValue", (send, key) => send("HEAD", kv(key), 200)),
  command("PUT, new key", "putValue", write, undefined, { operationsFactor: 8 }),
  onValue("PUT, replaced", "putValue", (send, key) => send("PUT", kv(key), 204, { body: OTHER })),
  command(
    "PUT, the same key again and again",
    "putValue",
    (send, _key, at) => send("PUT", kv("hot"), 204, { body: VALUE.slice(String(at).length) + at }),
    (send) => send("PUT", kv("hot"), "any", { body: VALUE }),
  ),
  command("PUT with tags, metadata and a lifetime", "putValue", (send, key) =>
    send("PUT", kv(key), 201, { body: VALUE, headers: { "Halo-Tags": "a, b", "Halo-Metadata": "m", ...AN_HOUR } }),
  ),
  command("PUT with an Idempotency-Key", "putValue", (send, key) =>
    send("PUT", kv(key), 201, { body: VALUE, headers: { "Idempotency-Key": key.replaceAll(/\W/g, "-") } }),
  ),
  onValue("DELETE", "deleteValue", (send, key) => send("DELETE", kv(key), 204)),
  onValue("touch", "touchValue", (send, key) => send("POST", `/v1/touch/${key}`, 204, { headers: AN_HOUR })),
  command("increment", "increment", (send, key) => send("POST", `/v1/counters/${key}`, 200)),
  onValue("append", "appendValue", (send, key) => send("POST", `/v1/append/${key}`, 204, { body: "more" })),
  command(
    `batch of ${BATCH} gets`,
    "batch",
    (send, key) =>
      send("POST", "/v1/batch", 200, { json: { operations: numbered(key).map((each) => ({ op: "get", key: each })) } }),
    setAll,
  ),
  command(`batch of ${BATCH} sets`, "batch", setAll, undefined, { operationsMax: 25 }),
  command("scan, a page of 100", "scan", (send) => send("GET", "/v1/scan?limit=100", 200)),
  command("count", "count", (send) => send("GET", "/v1/count", 200), undefined, { operationsMax: 10 }),
  onValue("purge of a key", "purge", (send, key) => send("POST", "/v1/purge", 200, { json: { keys: [key] } })),
  onValue("purge of a key, soft", "purge", (send, key) =>
    send("POST", "/v1/purge", 200, { json: { keys: [key], soft: true } }),
  ),
  command("purge of a tag", "purge", (send, key) =>
    send("POST", "/v1/purge", 200, { json: { tags: [key.replaceAll("/", "-")] } }),
  ),
  command("fill: lease and value", "getValue putValue", async (send, key) =>
    send("PUT", kv(key), 201, { body: VALUE, headers: await granted(send, key) }),
  ),
  command("fill: lease released", "getValue releaseFill", async (send, key) =>
    send("DELETE", `/v1/fills/${key}`, 204, { headers: await granted(send, key) }),
  ),
  command("lock, acquired", "acquireLock", locked),
  command(
    "lock, renewed",
    "renewLock",
    (send, key) => send("PUT", lock(key), 200, { json: { token: tokens.get(key) ?? 0, ttlMs: AN_HOUR_MS } }),
    prepareLock,
  ),
  command(
    "lock, released",
    "releaseLock",
    (send, key) => send("DELETE", lock(key), 204, { headers: { "Halo-Lock-Token": String(tokens.get(key)) } }),
    prepareLock,
  ),
  command("lock, read", "readLock", (send, key) => send("GET", lock(key), 200), prepareLock),
  command("rate limit, allowed", "takeFromLimit", (send, key) =>
    send("POST", `/v1/limits/${key}`, 200, { json: { limit: 100, windowMs: AN_HOUR_MS } }),
  ),
  command(
    "rate limit, 50 calls a second",
    "takeFromLimit",
    async (send) => {
      for (let call = 0; call < CALLS_PER_SECOND; call++) {
        await send("POST", "/v1/limits/busy", 200, { json: { limit: 1_000_000, windowMs: AN_HOUR_MS } });
        await setTimeout(1_000 / CALLS_PER_SECOND);
      }
    },
    undefined,
    { operationsMax: 10, operationsPerRun: CALLS_PER_SECOND },
  ),
  command("transaction: 2 compared, 2 set", "transaction", (send, key) => {
    const keys = [`{${key}}1`, `{${key}}2`];
    const compare = keys.map((each) => ({ key: each, ifAbsent: true }));
    const sets = keys.map((each) => ({ op: "set", key: each, value: { text: VALUE } }));
    // biome-ignore lint/suspicious/noThenProperty: the contract's name, of an array that no `await` ever sees
    return send("POST", "/v1/transactions", 200, { json: { compare, then: sets } });
  }),
  // This runs after the writes, because for some seconds after an eventual read, the follower that served it gets every
  // entry at once. That would change the cost of the writes.
  onValue("GET, eventual", "getValue", (send, key) =>
    send("GET", kv(key), 200, { headers: { "Halo-Consistency": "eventual", "Halo-Balance": "nearest" } }),
  ),
  // Must be last: the memory that it fills would cause checkpoints during other commands.
  command(
    "PUT of 3 MiB, in parts",
    "putValue",
    (send, key) => send("PUT", kv(key), 201, { body: new Uint8Array(LARGE_BYTES).fill(1) }),
    undefined,
    { operationsMax: 10, makesCheckpoints: true },
  ),
];
