// `npm run bench -- rows`: counts the rows that each command of the API writes, and the calls between replicas, on one
// shard with three replicas in a local workerd. The figures are counts from the replicas, not times. They include rows
// that checkpoints and merges will write later. Exit status 0: every reply was right.

import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { pause, until } from "../../tools/local/until.ts";
import { command, DIR, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { factsOf } from "../harness/environment.ts";
import { RECORD, report } from "../harness/report.ts";
import { retryingFetch } from "../harness/retrying-fetch.ts";
import { onStage } from "../harness/stage.ts";
import { align, sum } from "../harness/statistics.ts";
import { type Halo, workOf, workSince } from "../harness/system.ts";
import { COMMANDS, type Command, type Cost, type Send, type Sent } from "./commands.ts";
import { comparisonOf } from "./comparison.ts";
import { verdictsOn } from "./targets.ts";

/** Concurrent operations in the second run of each command. */
const TOGETHER = 16;
/** Size of a value that only serves to cause a checkpoint. Large ones cause it on all replicas at once. */
const FILLER_BYTES = 900_000;
/** The limit on filler values. Every replica takes a checkpoint long before it is reached. */
const FILLERS_MAX = 20;
const SETTLED_TIMEOUT_MS = 30_000;
/** Keeps the group from quiescing. It would then take a checkpoint, whose rows would count for one command. */
const AWAKE = { HALO_QUIESCE_MS: "3600000" };
/** The most attempts for a request that gets a 503, which happens on a busy machine. */
const ATTEMPTS_MAX = 10;

const OPTIONS = {
  // The default is small, so that all commands together write too few rows to cause a checkpoint.
  operations: whole(50, `operations of each command, one at a time and ${TOGETHER} at once`),
  dir: DIR,
  json: JSON_FILE,
  record: RECORD,
};

export const rows = command("rows", OPTIONS, async ({ operations, dir, json, record }) =>
  onStage(dir, async (stage) => {
    const commands = await new Run(await stage.ownHalo("rows", { vars: AWAKE }), operations).measureAll();
    console.log(`${tableOf(commands)}\n\n${comparisonOf(commands)}`);
    writeJson(json, { commands, operations, together: TOGETHER, ...factsOf(stage.directory) });
    report("rows", verdictsOn(commands), record);
    return 0;
  }),
);

class Run {
  readonly #halo: Halo;
  readonly #operations: number;

  constructor(halo: Halo, operations: number) {
    this.#halo = halo;
    this.#operations = operations;
  }

  async measureAll(): Promise<readonly Cost[]> {
    for (const command of COMMANDS) {
      for (const lanes of [1, TOGETHER]) {
        await inLanes(this.#keysOf(command, lanes), TOGETHER, async (key) => command.prepare?.(this.#send, key));
      }
    }
    await this.#forceCheckpoint();
    const costs: Cost[] = [];
    for (const command of COMMANDS) {
      if (command.makesCheckpoints === true) await this.#forceCheckpoint();
      const before = await this.#checkpoints();
      const alone = await this.#measure(command, 1);
      const together = await this.#measure(command, TOGETHER);
      // Fails if a checkpoint happened during this command. The figures include an upper bound of the rows that the
      // next checkpoint will write: metadata that is set and removed before then is never written. A checkpoint would
      // correct that bound for all earlier commands, and so distort the figure of this command.
      if (command.makesCheckpoints !== true && sum(await this.#checkpoints()) !== sum(before))
        throw new Error("a checkpoint fell into the run; choose fewer --operations");
      costs.push({
        command: command.title,
        ...{ rows_per_op: alone.rows, calls_per_op: alone.calls },
        ...{ rows_per_op_together: together.rows, calls_per_op_together: together.calls },
      });
      console.error(`measured ${command.title}`);
    }
    return costs;
  }

  async #measure(command: Command, lanes: number): Promise<{ readonly rows: number; readonly calls: number }> {
    const keys = this.#keysOf(command, lanes);
    const before = workOf(await this.#settled());
    await inLanes(keys, lanes, (key, at) => command.run(this.#send, key, at));
    const { rows, calls } = workSince(before, workOf(await this.#settled()));
    const operations = keys.length * (command.operationsPerRun ?? 1);
    return { rows: rows / operations, calls: calls / operations };
  }

  #keysOf(command: Command, lanes: number): readonly string[] {
    const length = Math.min(
      this.#operations * (command.operationsFactor ?? 1),
      command.operationsMax ?? Number.POSITIVE_INFINITY,
    );
    return Array.from({ length }, (_, at) => `lanes-${lanes}-${COMMANDS.indexOf(command)}-${at}`);
  }

  readonly #send: Send = async (method, path, expected, { headers, body, json }: Sent = {}) => {
    const { url, target } = this.#halo;
    const send = () =>
      retryingFetch(`${url}${path}`, {
        method,
        headers: { ...target.headers, ...headers },
        body: (json === undefined ? body : JSON.stringify(json)) ?? null,
      });
    let response = await send();
    let mayBeDone = false;
    for (let attempt = 1; response.status === 503 && attempt < ATTEMPTS_MAX; attempt++) {
      if ((await response.text()).includes("/problems/unknown-outcome")) mayBeDone = true;
      await pause(1_000);
      response = await send();
    }
    // Reads the whole body, because an unread one keeps its connection busy.
    const bytes = await response.arrayBuffer();
    // Accepts any success after an unknown outcome. The retry may find the value that the first attempt has stored, and
    // would then get another status than the expected one.
    if (response.status === expected || (response.ok && (expected === "any" || mayBeDone))) {
      return new Response(bytes.byteLength === 0 ? null : bytes, response);
    }
    throw new Error(`${method} ${path}: ${response.status}, expected ${expected}: ${new TextDecoder().decode(bytes)}`);
  };

  /**
   * Writes filler keys until every replica has taken a checkpoint. Otherwise, a row from the preparation could still be
   * unwritten. It would then be written only once for preparation and command, and the command would look too cheap.
   */
  async #forceCheckpoint(): Promise<void> {
    const before = await this.#checkpoints();
    for (let filler = 0; filler < FILLERS_MAX; filler++) {
      if ((await this.#checkpoints()).every((count, at) => count > (before[at] ?? 0))) return;
      await this.#send("PUT", `/v1/kv/filler-${filler}`, "any", { body: new Uint8Array(FILLER_BYTES) });
      await this.#settled();
    }
    throw new Error(`no checkpoint of every replica after ${FILLERS_MAX} keys`);
  }

  async #checkpoints(): Promise<readonly number[]> {
    // Retries, because on a busy machine a replica may miss the deadline of a status request.
    const all = await until("every replica answers", () => this.#halo.replicas(), { timeoutMs: SETTLED_TIMEOUT_MS });
    return all.map(({ counters }) => counters.checkpoints ?? 0);
  }

  /**
   * Waits until every replica has applied the same log and finished its checkpoint. Otherwise, entries that a follower
   * applies later, and merges, would count for the next command.
   */
  async #settled(): Promise<readonly ReplicaStatus[]> {
    return await until(
      "every replica has applied the whole log and finished its checkpoint",
      async () => {
        const all = await this.#halo.replicas();
        const last = Math.max(...all.map(({ lastIndex }) => lastIndex));
        const isSettled = ({ appliedIndex, quiesced, isCheckpointing }: ReplicaStatus) =>
          // A quiescent follower may stay behind, because it gets the newest entry only together with the next one.
          (appliedIndex === last || quiesced) && !isCheckpointing;
        return all.every(isSettled) ? all : undefined;
      },
      { timeoutMs: SETTLED_TIMEOUT_MS },
    );
  }
}

async function inLanes(
  keys: readonly string[],
  lanes: number,
  work: (key: string, at: number) => Promise<unknown>,
): Promise<void> {
  const rest = keys.entries();
  const drive = async () => {
    for (const [at, key] of rest) await work(key, at);
  };
  await Promise.all(Array.from({ length: lanes }, drive));
}

export function tableOf(costs: readonly Cost[]): string {
  const head = ["per operation", "rows", "calls", `rows, ${TOGETHER}`, `calls, ${TOGETHER}`];
  const rows = costs.map(({ command, ...figures }) => [
    command,
    ...Object.values(figures).map((figure) => figure.toFixed(2)),
  ]);
  return align([head, ...rows], "right");
}
