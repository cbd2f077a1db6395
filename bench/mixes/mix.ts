// The keys of one workload in one system. It creates the requests, and checks every reply against a ledger of the
// writes.

import type { HttpReply } from "../../tools/load/http-reply.ts";
import { SeededRandom, zipf } from "../../tools/load/seeded-random.ts";
import type { Workload } from "../../tools/load/workload.ts";
import { keyName, sequenceOf, valueText } from "../data-set.ts";
import { type Addressee, type JudgingRequest, sendAll } from "../harness/loading.ts";
import { BATCH_KEYS, type MixSpec, type Operation, ZIPF_SKEW } from "./catalogue.ts";
import { type Dialect, HALO, unexpected } from "./dialect.ts";
import { Ledger } from "./ledger.ts";

/** The seed of the random choices. It is fixed, so that every run requests the same keys in the same order. */
const SEED = 20_261_126;
/** The most keys in one batch, for loading keys and reading them back. The API allows no more. */
const LARGE_BATCH_KEYS = 1_000;
/** Concurrent batches while keys are loaded. */
const BATCHES_AT_ONCE = 4;
/** Concurrent PUTs while keys are loaded into a system without batches. */
const PUTS_AT_ONCE = 64;
const JSON_BODY = { "Content-Type": "application/json" };

interface Results {
  readonly results: readonly { readonly status?: number; readonly value?: { readonly text?: string } }[];
}

export class Mix {
  readonly spec: MixSpec;
  readonly #dialect: Dialect;
  readonly #ledger = new Ledger();
  readonly #random = new SeededRandom(SEED);

  /** Creates the keys. `isWritten`: whether the system starts with them, with the values of `startValue`. */
  constructor(spec: MixSpec, { dialect = HALO, isWritten = false }: { dialect?: Dialect; isWritten?: boolean } = {}) {
    this.spec = spec;
    this.#dialect = dialect;
    for (let key = 0; isWritten && key < spec.keys; key += 1) this.#ledger.acknowledge(key, this.#ledger.send(key));
  }

  /** Returns the load on the keys. `variant`: overrides fields of the specification. */
  workload(variant: Partial<Pick<MixSpec, "operations" | "draw" | "level">> = {}): Workload<JudgingRequest> {
    const { operations, draw, level } = { ...this.spec, ...variant };
    const drawn = this.#drawing(draw);
    const shares = Object.entries(operations) as [Operation, number][];
    return {
      next: () => {
        let rest = this.#random.unit();
        const [operation] = shares.find(([, share]) => {
          rest -= share;
          return rest < 0;
        }) ?? ["get"];
        return this.#request(operation, drawn, level);
      },
      check: ({ judge }, reply) => judge(reply),
    };
  }

  /** Writes the initial keys. */
  async load(
    system: Addressee,
    connections = this.#dialect.hasBatches ? BATCHES_AT_ONCE : PUTS_AT_ONCE,
  ): Promise<void> {
    const requestOf = (keys: readonly number[]) =>
      this.#dialect.hasBatches ? this.#batchSet(keys) : this.#put(keys[0] ?? 0);
    await sendAll(system, this.#batches(), requestOf, connections);
  }

  /** Reads the initial keys. Throws if one does not have its stored value. */
  async readBack(system: Addressee, connections = BATCHES_AT_ONCE): Promise<void> {
    const requestOf = (keys: readonly number[]) => {
      const request = this.#dialect.hasBatches ? this.#batchGet(keys) : this.#get(keys[0] ?? 0);
      const judge = (reply: HttpReply) => {
        const complaint = request.judge(reply);
        if (complaint !== undefined && reply.status === 200) throw new Error(complaint);
        return complaint;
      };
      return { ...request, judge };
    };
    await sendAll(system, this.#batches(), requestOf, connections);
  }

  nameOf(key: number): string {
    return `${this.spec.id}/${keyName(key)}`;
  }

  /**
   * Returns what is wrong with a read, or undefined if the read is right. `text` is its value, or undefined if the key
   * was missing. `floor` is the ledger's floor from when the read was sent.
   */
  complaintAbout(
    key: number,
    text: string | undefined,
    floor = this.#ledger.floorOf(key),
    level = this.spec.level,
  ): string | undefined {
    const found = text === undefined ? undefined : sequenceOf(key, text);
    if (text !== undefined && found === undefined) return `not a value of this key: "${text.slice(0, 40)}"`;
    // Below `strong`, a read may return an older value.
    const least = level === "strong" ? floor : Math.min(1, floor);
    return this.#ledger.verdict(key, found, least);
  }

  #drawing(draw: MixSpec["draw"]): () => number {
    const { keys } = this.spec;
    if (draw === "uniform") return () => this.#random.below(keys);
    const ranks = zipf(keys, ZIPF_SKEW);
    // Spreads popular keys over the key space. The prime has no common factor with `keys`, so each rank keeps its own
    // key.
    return () => (ranks(this.#random) * 7_919) % keys;
  }

  /** Returns the initial keys in batches, each as large as possible. */
  #batches(): readonly (readonly number[])[] {
    const keysMax = this.#dialect.hasBatches ? LARGE_BATCH_KEYS : 1;
    const keys = Array.from({ length: this.spec.keys }, (_, key) => key);
    return [...Map.groupBy(keys, (key) => Math.floor(key / keysMax)).values()];
  }

  #request(operation: Operation, draw: () => number, level: MixSpec["level"]): JudgingRequest {
    switch (operation) {
      case "get":
        return this.#get(draw(), level);
      case "put":
        return this.#put(draw());
      case "batchGet":
        return this.#batchGet(Array.from({ length: BATCH_KEYS }, draw));
    }
  }

  #get(key: number, level = this.spec.level): JudgingRequest {
    const floor = this.#ledger.floorOf(key);
    const judge = (reply: HttpReply) => {
      if (reply.status !== 200 && reply.status !== 404) return unexpected(reply);
      return this.complaintAbout(key, reply.status === 200 ? this.#dialect.textOf(reply) : undefined, floor, level);
    };
    return { ...this.#dialect.read(this.nameOf(key), level), judge };
  }

  #put(key: number): JudgingRequest {
    const sequence = this.#ledger.send(key);
    const judge = (reply: HttpReply) => {
      if (!this.#dialect.written.includes(reply.status)) return unexpected(reply);
      this.#ledger.acknowledge(key, sequence);
      return undefined;
    };
    return { ...this.#dialect.write(this.nameOf(key), valueText(key, sequence)), judge };
  }

  #batchGet(keys: readonly number[]): JudgingRequest {
    const floors = keys.map((key) => this.#ledger.floorOf(key));
    const operations = keys.map((key) => ({ op: "get", key: this.nameOf(key) }));
    return posted("/v1/batch", { operations }, ({ results }: Results) => {
      if (results.length !== keys.length) return `${results.length} results for ${keys.length} keys`;
      for (const [at, key] of keys.entries()) {
        const complaint = this.complaintAbout(key, results[at]?.value?.text, floors[at]);
        if (complaint !== undefined) return complaint;
      }
      return undefined;
    });
  }

  #batchSet(keys: readonly number[]): JudgingRequest {
    const sequences = keys.map((key) => this.#ledger.send(key));
    const operations = keys.map((key, at) => {
      const value = { text: valueText(key, sequences[at] ?? 0) };
      return { op: "set", key: this.nameOf(key), value };
    });
    return posted("/v1/batch", { operations }, ({ results }: Results) => {
      const refused = results.find(({ status = 0 }) => status >= 300);
      if (refused !== undefined) return `a set was refused: ${JSON.stringify(refused)}`;
      for (const [at, key] of keys.entries()) this.#ledger.acknowledge(key, sequences[at] ?? 0);
      return undefined;
    });
  }
}

function posted<Reply>(path: string, body: object, judgeBody: (body: Reply) => string | undefined): JudgingRequest {
  const judge = (reply: HttpReply) =>
    reply.status === 200 ? judgeBody(JSON.parse(reply.text()) as Reply) : unexpected(reply);
  return { method: "POST", path, headers: JSON_BODY, body: JSON.stringify(body), judge };
}
