// `npm run bench -- trickle`: what a small project pays. The production core runs in the deterministic simulator, as a
// cluster of four shards, and gets a request a second or less. `bill.ts` applies the platform's price rules. The exit
// status is 0 if every target is met.

import { systemKey } from "../../common/keys/keyspace.ts";
import { DEFAULT_BALANCE_POLICY } from "../../routing/balancing/balance-policy.ts";
import { slotOf } from "../../routing/slots.ts";
import { Edge } from "../../test/simulation/edge.ts";
import { Trace } from "../../test/simulation/trace.ts";
import { World } from "../../test/simulation/world.ts";
import { command, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { CHECK, RECORD, report } from "../harness/report.ts";
import { align, round } from "../harness/statistics.ts";
import { figure, found, judge, type Target, target } from "../harness/targets.ts";
import { healthy, JITTER_MS } from "../world/planet.ts";
import { User } from "../world/user.ts";
import { Bill, dollars, type Usage } from "./bill.ts";

const SHARDS = 4;
const DAY_SECONDS = 86_400;
/** The time between the writes that fill the cluster and the start of billing. */
const WARM_UP_SECONDS = 120;

type Ask = (edge: Edge, user: User, key: string, at: number) => Promise<string>;

interface Stream {
  readonly everySeconds: number;
  readonly ask: Ask;
}

const strongGet: Stream = { everySeconds: 1, ask: (_, user, key) => user.ask("strong_get", key) };

/** The measured kinds of traffic. The figures of `put` are reported without those of its strong GETs. */
const TRICKLES: Readonly<Record<string, { readonly title: string; readonly streams: readonly Stream[] }>> = {
  strong_get: { title: "a strong GET a second", streams: [strongGet] },
  eventual_get: {
    title: "an eventual GET a second",
    streams: [{ everySeconds: 1, ask: (_, user, key) => user.ask("eventual_get", key) }],
  },
  put: {
    title: "a PUT in ten seconds, beside a strong GET a second",
    streams: [strongGet, { everySeconds: 10, ask: (_, user, key) => user.ask("put", key) }],
  },
  fill: { title: "a fill in 15 seconds", streams: [{ everySeconds: 15, ask: fill }] },
  limit: { title: "a rate limit in 15 seconds", streams: [{ everySeconds: 15, ask: limit }] },
  idle: { title: "nothing", streams: [] },
};

const TARGETS: readonly Target[] = [
  target("strong_get", "strong GET each second, $/day", { most: 0.07 }, ""),
  target("eventual_get", "eventual GET each second, $/day", { most: 0.05 }, ""),
  figure("put", "PUT every 10 s, extra $/day", ""),
  target("idle", "idle, $/day", { most: 0 }, ""),
];

interface Figures extends Usage {
  readonly dollars_a_day: number;
}

const OPTIONS = {
  seconds: whole(3_600, "simulated seconds of each trickle"),
  json: JSON_FILE,
  check: CHECK,
  record: RECORD,
};

export const trickle = command("trickle", OPTIONS, async ({ seconds, json, check, record }) => {
  const measured: Record<string, Figures> = {};
  for (const [name, { streams }] of Object.entries(TRICKLES)) measured[name] = await measure(streams, seconds);
  const { put, strong_get: gets } = measured;
  if (put === undefined || gets === undefined) throw new Error("the PUTs and the GETs beside them are measured");
  const figures = { ...measured, put: difference(put, gets) };
  const rows = Object.entries(figures).map(([name, { dollars_a_day, calls, billed_seconds, rows }]) => [
    TRICKLES[name]?.title ?? name,
    dollars_a_day.toFixed(4),
    String(calls),
    String(billed_seconds),
    String(rows),
  ]);
  console.log(align([["a day of", "dollars", "calls to objects", "billed seconds", "rows"], ...rows]));
  const findings = Object.entries(figures).map(([name, { dollars_a_day, calls, rows }]) => [
    name,
    found(dollars_a_day, `$${dollars_a_day.toFixed(4)}: ${calls} calls, ${rows} rows`),
  ]);
  writeJson(json, figures);
  return report("trickle", judge(TARGETS, Object.fromEntries(findings)), record, { check });
});

/** Figures for a day, measured for `seconds`. */
async function measure(streams: readonly Stream[], seconds: number): Promise<Figures> {
  const world = new World(healthy(["weur"], JITTER_MS, SHARDS), new Trace({ keepsText: false }));
  world.isStormy = false;
  world.network.isCalm = true;
  const { checks, loop, keys } = world;
  const random = world.random.fork("users");
  const edge = new Edge(world, 0, random.fork("edge"), "weur");
  const user = new User(edge, "user");
  const bill = new Bill(world);
  let requests = 0;
  const failures: string[] = [];
  const send = ({ everySeconds, ask }: Stream): void => {
    loop.after(everySeconds * 1_000, () => {
      const key = random.pick(keys);
      requests++;
      ask(edge, user, key, requests).then(
        (status) => {
          if (status !== "ok") failures.push(status);
        },
        (error) => failures.push(String(error)),
      );
      send({ everySeconds, ask });
    });
  };
  try {
    for (const key of keys) await untilDone(world, user.ask("put", key));
    for (const stream of streams) send(stream);
    await loop.run(loop.nowMs + WARM_UP_SECONDS * 1_000);
    const [before, requestsBefore] = [bill.usage, requests];
    await loop.run(loop.nowMs + seconds * 1_000);
    const [violation] = checks.violations;
    if (violation !== undefined) throw new Error(`${violation.checker}: ${violation.message}`);
    if (failures.length > 0) throw new Error(`${failures.length} requests have failed: ${failures[0]}`);
    const usage = difference(bill.usage, before);
    const scale = DAY_SECONDS / seconds;
    return {
      dollars_a_day: dollars(usage, requests - requestsBefore) * scale,
      calls: usage.calls * scale,
      billed_seconds: round(usage.billed_seconds * scale),
      rows: Math.round(usage.rows * scale),
      rows_read: usage.rows_read * scale,
    };
  } finally {
    world.dispose();
  }
}

/** Lets virtual time go on until the request has ended. */
async function untilDone(world: World, request: Promise<string>): Promise<void> {
  let isDone = false;
  const end = () => {
    isDone = true;
  };
  request.then(end, end);
  while (!isDone) await world.loop.run(world.loop.nowMs + 1);
  await request;
}

function difference<F extends Usage>(after: F, before: F): F {
  const names = Object.keys(after) as (keyof F)[];
  return Object.fromEntries(names.map((name) => [name, Number(after[name]) - Number(before[name])])) as unknown as F;
}

/** Asks for the fill lease of a missing value, and stores the value. Each fill is for a new key. */
async function fill(edge: Edge, _: User, key: string, at: number): Promise<string> {
  const name = `${key}/${at}`;
  const slot = slotOf(name);
  const lease = await edge.client.fill({ slot, key: name, leaseMs: 5_000, waitMs: 0, isEarly: false, holder: name });
  if (lease.status !== "ok" || lease.fill?.state !== "granted") return `no fill lease: ${lease.status}`;
  const value = new TextEncoder().encode(name);
  const put = { kind: "put", slot, key: name, value, contentType: "text/plain", fillToken: lease.fill.token } as const;
  return (await edge.client.write(put, { balance: DEFAULT_BALANCE_POLICY })).status;
}

async function limit(edge: Edge, _: User, key: string): Promise<string> {
  const name = systemKey("limit", "", key);
  const mutation = {
    kind: "limit",
    slot: slotOf(name),
    key: name,
    limit: 100,
    windowMs: 60_000,
    algorithm: "sliding_window",
    cost: 1,
  } as const;
  return (await edge.client.write(mutation, { balance: DEFAULT_BALANCE_POLICY })).status;
}
