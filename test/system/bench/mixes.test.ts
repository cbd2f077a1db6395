import { describe, expect, it } from "vitest";
import { CONSTANT_TEXT, sequenceOf, startValue, VALUE_BYTES, valueText } from "../../../bench/data-set.ts";
import { BATCH_GET, DATA, MIX_95_5, ZIPF_GET } from "../../../bench/mixes/catalogue.ts";
import { constantGets, KEY_PATHS } from "../../../bench/mixes/dialect.ts";
import { Ledger } from "../../../bench/mixes/ledger.ts";
import { Mix } from "../../../bench/mixes/mix.ts";
import { HttpReply } from "../../../tools/load/http-reply.ts";
import { SeededRandom, zipf } from "../../../tools/load/seeded-random.ts";
import type { LoadRequest, Workload } from "../../../tools/load/workload.ts";
import { httpServer } from "./servers.ts";

function replyOf(status: number, body = ""): HttpReply {
  return new HttpReply(status, {}, Buffer.from(body));
}

function next<Request extends LoadRequest>(workload: Workload<Request>): Request {
  const request = workload.next(0);
  if (request === undefined) throw new Error("the workload ended");
  return request;
}

describe("zipf's law", () => {
  it("draws rank r in proportion to 1 / (r + 1)^skew", () => {
    const draw = zipf(1_000, 0.99);
    const random = new SeededRandom(1);
    const counts = new Array<number>(1_000).fill(0);
    for (let at = 0; at < 100_000; at += 1) {
      const rank = draw(random);
      counts[rank] = (counts[rank] ?? 0) + 1;
    }
    const sum = counts.reduce((all, _, rank) => all + (rank + 1) ** -0.99, 0);
    expect((counts[0] ?? 0) / 100_000).toBeCloseTo(1 / sum, 2);
    expect((counts[0] ?? 0) / (counts[9] ?? 1)).toBeGreaterThan(7);
  });
});

describe("the ledger", () => {
  it("calls a value stale after a later write was acknowledged", () => {
    const ledger = new Ledger();
    const first = ledger.send(7);
    ledger.acknowledge(7, first);
    const later = ledger.send(7);
    expect(ledger.verdict(7, first, ledger.floorOf(7))).toBeUndefined();
    ledger.acknowledge(7, later);
    const floor = ledger.floorOf(7);
    expect(ledger.verdict(7, later, floor)).toBeUndefined();
    expect(ledger.verdict(7, first, floor)).toContain("or later was acknowledged");
    expect(ledger.verdict(7, undefined, floor)).toContain("no entry");
    expect(ledger.verdict(7, later + 1, floor)).toContain("were sent");
  });

  it("accepts each of several overlapping writes, whichever was acknowledged last", () => {
    const ledger = new Ledger();
    const [one, other] = [ledger.send(7), ledger.send(7)];
    ledger.acknowledge(7, other);
    ledger.acknowledge(7, one);
    const floor = ledger.floorOf(7);
    expect(ledger.verdict(7, one, floor)).toBeUndefined();
    expect(ledger.verdict(7, other, floor)).toBeUndefined();
    expect(ledger.verdict(7, undefined, floor)).toContain("no entry");
  });

  it("accepts a write after an overlapping one, and after one without a reply", () => {
    const ledger = new Ledger();
    const unanswered = ledger.send(7);
    const acknowledged = ledger.send(7);
    ledger.acknowledge(7, acknowledged);
    expect(ledger.verdict(7, unanswered, ledger.floorOf(7))).toBeUndefined();
  });

  it("judges a read by the writes that were acknowledged when it was sent", () => {
    const ledger = new Ledger();
    const first = ledger.send(7);
    ledger.acknowledge(7, first);
    const floor = ledger.floorOf(7);
    const later = ledger.send(7);
    ledger.acknowledge(7, later);
    expect(ledger.verdict(7, first, floor)).toBeUndefined();
  });
});

describe("a mix", () => {
  type Operations = readonly { readonly key: string; readonly value: { readonly text: string } }[];

  /**
   * Stores batches as Halo does, but refuses those whose numbers, counted from 0, are in `refused`. `stored`: values by
   * key.
   */
  async function storing({ refused = [] as readonly number[] } = {}) {
    const stored = new Map<string, string>();
    let batches = 0;
    // biome-ignore lint/nursery/noMisusedPromises: Vitest fails the run if this handler rejects.
    const target = await httpServer(async (request, response) => {
      const { operations } = JSON.parse(Buffer.concat(await request.toArray()).toString()) as {
        operations: Operations;
      };
      if (refused.includes(batches++)) {
        response.writeHead(503, { "Retry-After": "0" }).end("shed");
        return;
      }
      const results = operations.map(({ key, value }) => {
        if (value !== undefined) stored.set(key, value.text);
        return { status: 200, value: { text: stored.get(key) } };
      });
      response.end(JSON.stringify({ results }));
    });
    return { name: "storing", target, stored };
  }

  it("loads every key once, each with its own value", async () => {
    const system = await storing();
    await new Mix({ ...DATA, keys: 1_200 }).load(system);
    expect(system.stored.size).toBe(1_200);
    for (const [key, text] of system.stored) expect(sequenceOf(Number(key.slice(-6)), text)).toBeGreaterThan(0);
  });

  it("repeats refused batches, and reads the stored values back", async () => {
    const system = await storing({ refused: [1, 4] });
    const mix = new Mix({ ...ZIPF_GET, keys: 2_500 });
    await mix.load(system);
    expect(system.stored.size).toBe(2_500);
    await mix.readBack(system);
    system.stored.delete(mix.nameOf(1_700));
    await expect(mix.readBack(system)).rejects.toThrow("no entry");
  });

  it("sends operations in the specified shares", () => {
    const workload = new Mix(MIX_95_5).workload();
    let puts = 0;
    for (let at = 0; at < 10_000; at += 1) puts += next(workload).method === "PUT" ? 1 : 0;
    expect(puts / 10_000).toBeCloseTo(0.05, 2);
  });

  it("calls a refusal, another key's value and an older value wrong", () => {
    const mix = new Mix({ ...MIX_95_5, keys: 1 });
    const writes = mix.workload({ operations: { put: 1 } });
    const values = Array.from({ length: 2 }, () => {
      const write = next(writes);
      expect(writes.check(write, replyOf(503, "shed"), 0)).toBe("status 503: shed");
      expect(writes.check(write, replyOf(204), 0)).toBeUndefined();
      return String(write.body);
    });
    const [old = "", last = ""] = values;
    const reads = mix.workload({ operations: { get: 1 } });
    const read = next(reads);
    expect(reads.check(read, replyOf(200, last), 0)).toBeUndefined();
    expect(reads.check(read, replyOf(200, old), 0)).toContain("or later was acknowledged");
    expect(reads.check(read, replyOf(200, valueText(1, 1)), 0)).toContain("not a value of this key");
    expect(reads.check(read, replyOf(404), 0)).toContain("no entry");
    expect(reads.check(read, replyOf(500, "broken"), 0)).toBe("status 500: broken");
    // Below `strong`, an older value is right, but a missing one is wrong.
    const lower = mix.workload({ operations: { get: 1 }, level: "eventual" });
    const lowerRead = next(lower);
    expect(lower.check(lowerRead, replyOf(200, old), 0)).toBeUndefined();
    expect(lower.check(lowerRead, replyOf(404), 0)).toContain("no entry");
    expect(lower.check(lowerRead, replyOf(200, valueText(0, 1_000)), 0)).toContain("were sent");
  });

  it("knows the initial values of a system that starts with the keys", () => {
    const reads = new Mix({ ...DATA, keys: 1 }, { dialect: KEY_PATHS, isWritten: true }).workload();
    const read = next(reads);
    expect([read.path, read.headers]).toEqual(["/v1/kv/data/key-000000", undefined]);
    expect(reads.check(read, replyOf(200, startValue(0)), 0)).toBeUndefined();
    expect(reads.check(read, replyOf(404), 0)).toContain("no entry");
  });

  it("checks each value of a batch", async () => {
    const mix = new Mix({ ...BATCH_GET, keys: 100 });
    const system = await storing();
    await mix.load(system);
    const workload = mix.workload();
    const request = next(workload);
    const { operations } = JSON.parse(String(request.body)) as { operations: Operations };
    const right = operations.map(({ key }) => ({ status: 200, value: { text: system.stored.get(key) } }));
    const verdict = (results: readonly object[]) =>
      workload.check(request, replyOf(200, JSON.stringify({ results })), 0);
    expect(verdict(right)).toBeUndefined();
    expect(verdict(right.with(3, { status: 200, value: { text: `${right[3]?.value.text}x` } }))).toContain(
      "not a value of this key",
    );
    expect(verdict([...right.slice(0, 3), { status: 404 }, ...right.slice(4)])).toContain("no entry");
    expect(verdict([])).toBe("0 results for 50 keys");
  });
});

describe("the constant", () => {
  it("is checked", () => {
    const gets = constantGets();
    const request = next(gets);
    expect(gets.check(request, replyOf(200, CONSTANT_TEXT), 0)).toBeUndefined();
    expect(gets.check(request, replyOf(200, "y"), 0)).toBe("not the constant");
  });
});

describe("a value", () => {
  it("has its fixed length and differs between keys and between writes", () => {
    const values = [valueText(1, 1), valueText(1, 2), valueText(2, 1), valueText(9_999, 2_000_000_000)];
    expect(values.map((value) => Buffer.byteLength(value))).toEqual(values.map(() => VALUE_BYTES));
    expect(new Set(values).size).toBe(values.length);
  });

  it("contains its sequence number, and is valid only if complete and under its own key", () => {
    const value = valueText(17, 42);
    expect(sequenceOf(17, value)).toBe(42);
    expect(sequenceOf(18, value)).toBeUndefined();
    expect(sequenceOf(17, value.slice(0, -1))).toBeUndefined();
    expect(sequenceOf(17, `${value.slice(0, -1)}?`)).toBeUndefined();
    expect(sequenceOf(17, "")).toBeUndefined();
  });
});
