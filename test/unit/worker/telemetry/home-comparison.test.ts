// Whether another home would be better, for the calls that edges have counted.

import { describe, expect, test } from "vitest";
import type { ReplicaStatus } from "../../../../durable/wire/protocol.ts";
import type { CallsByKind, CallsByOrigin } from "../../../../routing/regions/traffic.ts";
import {
  COMPARED_CALLS_MIN,
  compareHomes,
  movingUsd,
  readReplicasUsd,
} from "../../../../worker/admin/cost/home-comparison.ts";

const DAY_MS = 86_400_000;

function calls(writes: number, weakReads = 0, ms = 0): CallsByKind {
  return {
    write: { calls: writes, timed: writes, ms: writes * ms },
    weak_read: { calls: weakReads, timed: 0, ms: 0 },
  };
}

function compared(origins: CallsByOrigin, allowed: "auto" | readonly "enam"[] = "auto") {
  return compareHomes({ sinceMs: 0, calls: origins }, { home: "weur", allowed, nowMs: DAY_MS });
}

describe("the better home", () => {
  test("is where the writers are", () => {
    const found = compared({ weur: calls(100), enam: calls(900) });
    expect(found?.better?.region).toBe("enam");
    // Nine of ten calls cross the Atlantic now, which is about 86 ms. Then one of ten does.
    expect(found?.current.ms).toBeGreaterThan(60);
    expect(found?.better?.ms).toBeLessThan(20);
  });

  test("is not proposed for a few milliseconds, nor for a few calls", () => {
    expect(compared({ weur: calls(900), enam: calls(100) })).toMatchObject({ better: null });
    expect(compared({ eeur: calls(1_000) })).toMatchObject({ better: null });
    expect(compared({ enam: calls(COMPARED_CALLS_MIN - 1), unknown: calls(1_000) })).toBeUndefined();
  });

  test("is a region in which the platform starts objects", () => {
    expect(compared({ sam: calls(1_000) })?.better?.region).toBe("enam");
  });

  test("ignores reads that a read replica answers next door", () => {
    const origins = { weur: calls(1_000), enam: calls(0, 100_000) };
    expect(compared(origins)).toMatchObject({ better: null, current: { readReplicas: ["enam"] } });
    expect(compared(origins, [])).toMatchObject({ better: { region: "enam" }, current: { readReplicas: [] } });
  });
});

test("the time that calls really took includes what no other home would save", () => {
  const found = compared({ enam: calls(1_000, 0, 300) });
  expect(found?.current.ms).toBe(300);
  expect(found?.better?.ms).toBeGreaterThan(200);
});

test("a read replica costs a call and a row for each write", () => {
  const { current, better } = compared({ weur: calls(0, 100_000), enam: calls(1_000_000) }) ?? {};
  expect(current).toMatchObject({ readReplicas: [], usdPerDay: 0 });
  expect(better).toMatchObject({ region: "enam", readReplicas: ["weur"], usdPerDay: 1.15 });
});

test("a read replica costs what it does besides answering reads, once it has run for ten minutes", () => {
  const counters = { client_requests: 1_000_000, requests: 1_100_000, rows_written: 100_000 };
  const replica = { startedMs: 0, nowMs: DAY_MS, counters } as unknown as ReplicaStatus;
  // 100,000 calls of the leader, and as many rows.
  expect(readReplicasUsd([replica])).toBeCloseTo(0.015 + 0.1, 10);
  expect(readReplicasUsd([{ ...replica, startedMs: DAY_MS - 60_000 }])).toBeNull();
});

test("a move stores a row for each 64 KiB on each new replica", () => {
  expect(movingUsd([{ bytes: 2 ** 30 }, { bytes: 2 ** 30 }, { bytes: 2 ** 29 }])).toBeCloseTo(0.04096, 10);
});
