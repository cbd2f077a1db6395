// The client of the failover benchmark. It starts a write at a fixed interval, whether or not earlier ones have ended,
// and repeats none. So no timeout or backoff of a client is part of a gap. Each write has a new key, so that no later
// write can hide its loss.

import { History } from "../../../test/chaos/failover/history.ts";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import type { HttpReply } from "../../../tools/load/http-reply.ts";
import type { LoadTarget } from "../../../tools/load/workload.ts";
import { until } from "../../../tools/local/until.ts";
import { type Addressee, sendAll } from "../../harness/loading.ts";
import { type Dialect, unexpected } from "../../mixes/dialect.ts";
import type { Fault, Leader } from "./group.ts";

/** The time between the starts of two writes, which is also the resolution of the measured gaps. */
const INTERVAL_MS = 10;
/** Exceeds the stores' own deadlines. With INTERVAL_MS, it limits the writes in flight to 1,000. */
const WRITE_TIMEOUT_MS = 10_000;
const STEADY_WRITES = 50;
const STEADY_TIMEOUT_MS = 60_000;
const VALUE_BYTES = 100;
const READERS = 16;

const keyOf = (number: number) => `once-${number}`;
const textOf = (number: number) => keyOf(number).padEnd(VALUE_BYTES, ".");

export class Writer {
  /** The numbers of the acknowledged writes. */
  readonly acknowledged: number[] = [];
  readonly #history = new History(1);
  readonly #dialect: Dialect;
  readonly #lanes: { readonly url: string; readonly connection: HttpConnection; isBusy: boolean }[] = [];
  readonly #timer = setInterval(() => void this.#write(), INTERVAL_MS);
  #targets: readonly LoadTarget[];
  #sent = 0;

  /** Starts to write, to each of `targets` in turn. */
  constructor(dialect: Dialect, targets: readonly LoadTarget[]) {
    this.#dialect = dialect;
    this.#targets = targets;
  }

  /** Strikes the leader. Returns the longest time without an acknowledgement until writes are steady again. */
  async gapMs(leader: Pick<Leader, "survivors" | "strike">, fault: Fault): Promise<number> {
    this.#targets = leader.survivors;
    const startMs = performance.now();
    await leader.strike(fault);
    await this.untilSteady();
    return this.#history.longestGap(0, "write", startMs, performance.now());
  }

  /**
   * Waits for one acknowledgement, and then for STEADY_WRITES more, because a store may pause a second time. Each step
   * counts only the writes that start during it. Otherwise, late replies to earlier writes could end the wait too soon.
   */
  async untilSteady(): Promise<void> {
    for (const wanted of [1, STEADY_WRITES]) {
      const first = this.#sent;
      const areAcknowledged = () => this.acknowledged.filter((number) => number >= first).length >= wanted;
      await until("writes are acknowledged", areAcknowledged, { timeoutMs: STEADY_TIMEOUT_MS });
    }
  }

  /** Abandons the writes in flight. */
  stop(): void {
    clearInterval(this.#timer);
    for (const { connection } of this.#lanes.splice(0)) connection.close();
  }

  /** Returns the acknowledged keys whose values a strong read does not find. Call it after `stop`. */
  async findLost(store: Addressee): Promise<readonly string[]> {
    const lost: string[] = [];
    const readOf = (number: number) => ({
      ...this.#dialect.read(keyOf(number), "strong"),
      judge: (reply: HttpReply) => {
        if (reply.status !== 200 && reply.status !== 404) return unexpected(reply);
        if (reply.status === 404 || this.#dialect.textOf(reply) !== textOf(number)) lost.push(keyOf(number));
        return undefined;
      },
    });
    await sendAll(store, this.acknowledged, readOf, READERS);
    return lost;
  }

  async #write(): Promise<void> {
    const number = this.#sent++;
    const target = this.#targets[number % this.#targets.length];
    if (target === undefined) throw new Error("the writer has no server");
    let lane = this.#lanes.find(({ url, isBusy }) => url === target.url && !isBusy);
    if (lane === undefined) {
      lane = {
        url: target.url,
        connection: new HttpConnection(target, { timeoutMs: WRITE_TIMEOUT_MS }),
        isBusy: false,
      };
      this.#lanes.push(lane);
    }
    // Halo's client sends this header by default. etcd ignores it.
    const headers = { "Idempotency-Key": keyOf(number) };
    lane.isBusy = true;
    const outcome = await lane.connection.request({ ...this.#dialect.write(keyOf(number), textOf(number)), headers });
    lane.isBusy = false;
    if (outcome.kind !== "reply" || !this.#dialect.written.includes(outcome.status)) return;
    this.acknowledged.push(number);
    this.#history.succeed(0, "write", performance.now());
  }
}
