// The cases of the recipe for metering that need a fake clock, a lost reply or a small quota. examples/metering/main.ts
// runs the others on workerd, and restores a real backup.

import { Hono } from "hono";
import * as bearerAuth from "hono/bearer-auth";
import * as httpException from "hono/http-exception";
import { parse as parseJsonc } from "jsonc-parser";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import * as client from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { timed } from "../../support/fake-time.ts";
import { read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

const FOLDER = "examples/metering";
const HOUR_MS = 3_600_000;
const FEBRUARY_MS = Date.UTC(2027, 1);
const START_MS = FEBRUARY_MS - 1_000;
const RULE = parseJsonc(read(`${FOLDER}/wrangler.jsonc`)).vars.HALO_NAMESPACES["tenant-*"];

beforeEach(() => {
  vi.useFakeTimers({ now: START_MS });
  vi.spyOn(console, "error").mockReturnValue();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Starts the Worker with the recipe's rule, a second before the end of January. */
async function start(changes: object = {}) {
  const halo = createTestHalo({ namespaces: { "tenant-*": { ...RULE, ...changes } } });
  const modules = {
    "halo-cache": client,
    "halo-cache/worker": { embedded: halo.binding },
    hono: { Hono },
    "hono/bearer-auth": bearerAuth,
    "hono/http-exception": httpException,
  };
  const code = read(`${FOLDER}/src/index.ts`).replace(/^export \{[^}]*\} from .*$/m, "");
  const worker = (await runBlock(code, modules, {})) as Pick<Hono, "fetch">;
  const call = async (path: string, init: RequestInit = {}) => {
    const request = new Request(`https://a.test/tenants/${path}`, {
      headers: { Authorization: "Bearer secret" },
      ...init,
    });
    return await worker.fetch(request, { ADMIN_TOKEN: "secret" });
  };
  /** Returns `used`, or the status as text if the event is refused. */
  const deliver = async (event: object, path = "acme/events"): Promise<number | string> => {
    const body = JSON.stringify({ id: "a", at: START_MS, plan: "free", units: 1, ...event });
    const response = await call(path, { method: "POST", body });
    return response.ok ? Object(await response.json()).used : `${response.status}`;
  };
  const report = async (tenant = "acme") => await (await call(`${tenant}/usage`)).json();
  return { halo, call, deliver, report };
}

const january = (used: number, isFinal = false) => ({ month: "2027-01", used, isFinal });

test("an event that is delivered again after the end of its month counts once, in that month", async () => {
  const { deliver, report } = await start();
  expect(await deliver({ units: 99 })).toBe(99);
  vi.setSystemTime(FEBRUARY_MS);
  expect(await deliver({ units: 99 })).toBe(99);
  expect(await deliver({ id: "late" })).toBe(100);
  expect(await deliver({ id: "new", at: FEBRUARY_MS })).toBe(1);
  expect(await report()).toEqual([january(100), { month: "2027-02", used: 1, isFinal: false }]);
  expect(await report("acme2")).toEqual([]);
});

test("an event is too old before Halo forgets it, also if the sender's clock is ahead", async () => {
  const { deliver } = await start();
  const at = START_MS + HOUR_MS / 2;
  expect([await deliver({ at: at + 1 }), await deliver({ at })]).toEqual(["400", 1]);
  vi.setSystemTime(at + 23 * HOUR_MS);
  expect(await deliver({ id: "b", at })).toBe(2);
  expect(await deliver({ at })).toBe(1);
  vi.advanceTimersByTime(1);
  expect(await deliver({ at })).toBe("410");
});

test("a month is final once it takes no more events, and stays for over a year", async () => {
  const { deliver, report } = await start();
  await deliver({});
  vi.setSystemTime(FEBRUARY_MS + 24 * HOUR_MS - 1);
  expect(await deliver({ id: "last", at: FEBRUARY_MS - 1 })).toBe("410");
  expect(await report()).toEqual([january(1)]);
  vi.advanceTimersByTime(1);
  expect(await report()).toEqual([january(1, true)]);
  vi.setSystemTime(START_MS + RULE.ttlMs - 1);
  expect(await report()).toEqual([january(1, true)]);
  vi.advanceTimersByTime(1);
  expect(await report()).toEqual([]);
});

test("after an upgrade, earlier events keep their answers, and new ones have the new limit", async () => {
  const { deliver } = await start();
  const deliverBoth = async () => [await deliver({ units: 100 }), await deliver({ id: "b" })];
  expect(await deliverBoth()).toEqual([100, "402"]);
  expect(await deliver({ id: "c", plan: "pro" })).toBe(101);
  expect(await deliverBoth()).toEqual([100, "402"]);
  expect(await deliver({ units: 100, plan: "pro" })).toBe("422");
});

test("an event whose replies are all lost gets 503, and counts once", async () => {
  const { halo, deliver, report } = await start();
  halo.faults.loseReply();
  const delivery = deliver({});
  await timed(delivery);
  expect(await delivery).toBe("503");
  halo.faults.clear();
  expect(await deliver({})).toBe(1);
  expect(await report()).toEqual([january(1)]);
});

test("a full quota refuses only its tenant's new events, until their records expire", async () => {
  const quotaBytesPerShard = 20_000;
  const { deliver, report } = await start({ quotaBytesPerShard });
  const answers: (number | string)[] = [];
  const event = (at: number) => ({ id: `${at}`.padStart(36, "0"), plan: "pro" });
  for (let at = 0; at < 150; at++) answers.push(await deliver(event(at)));
  const counted = answers.indexOf("507");
  // The README says that an event takes about 200 bytes.
  expect(quotaBytesPerShard / counted).toBeGreaterThan(160);
  expect(quotaBytesPerShard / counted).toBeLessThan(240);
  expect(new Set(answers.slice(counted))).toEqual(new Set(["507"]));
  expect(await report()).toEqual([january(counted)]);
  expect([await deliver(event(0)), await deliver({}, "bolt/events")]).toEqual([1, 1]);
  vi.advanceTimersByTime(25 * HOUR_MS);
  expect(await deliver({ at: Date.now() })).toBe(1);
});

test("a replay counts the events that a restore has undone, whatever their age and plan", async () => {
  const { halo, deliver, report } = await start();
  const events = [{ units: 60 }, { id: "b", units: 40 }, { id: "c", units: 5, plan: "pro" }];
  const log = [];
  for (const event of events) log.push({ ...event, used: Number(await deliver(event)) });
  for (const [name, restored] of [
    ["restore-1", 60],
    ["restore-2", 0],
  ] as const) {
    await halo.namespace("tenant-acme").set("usage:2027-01", restored);
    for (const event of log.filter(({ used }) => used > restored)) {
      const replay = () => deliver(event, `acme/events?replay=${name}`);
      expect([await replay(), await replay()]).toEqual([event.used, event.used]);
    }
    // A late duplicate changes nothing.
    for (const event of log) await deliver(event);
    expect(await report()).toMatchObject([{ used: 105 }]);
    vi.advanceTimersByTime(48 * HOUR_MS);
  }
});

test("a replay counts the events that arrived after their counter was lost, although their `used` is low", async () => {
  const { halo, deliver, report } = await start();
  const tenant = halo.namespace("tenant-acme");
  const logged = async (id: string, units: number) => ({ id, units, used: Number(await deliver({ id, units })) });
  const before = [await logged("a", 50), await logged("b", 10)];
  await tenant.purge({ all: true });
  const after = [await logged("c", 5), await logged("d", 20)];
  expect(after.map(({ used }) => used)).toEqual([5, 25]);
  await tenant.set("usage:2027-01", 50);
  const answers = [];
  for (const event of [...before.filter(({ used }) => used > 50), ...after])
    answers.push(await deliver(event, "acme/events?replay=restore-1"));
  expect(answers).toEqual([60, 65, 85]);
  expect(await report()).toEqual([january(85)]);
});

test("a malformed event, or a request without the token, counts nothing", async () => {
  const { call, deliver, report } = await start();
  const ids = [{ id: 7 }, { id: "restore-1:a" }, { id: undefined }];
  const numbers = [{ units: -1 }, { units: 0.5 }, { units: "1" }, { at: "2027-01-31" }, { at: 2 ** 52 }];
  for (const event of [...ids, ...numbers, { plan: "constructor" }]) expect(await deliver(event)).toBe("400");
  expect(await deliver({}, "acme/events?replay=")).toBe("400");
  expect((await call("acme/events", { method: "POST", body: "{" })).status).toBe(400);
  expect((await call("acme/usage", { headers: {} })).status).toBe(401);
  expect(await report()).toEqual([]);
});
