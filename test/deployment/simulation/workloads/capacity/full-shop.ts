// A shop whose quota or storage budget is full, by turns of kept data and of cached pages. Its traffic mixes all kinds of write
// with the faults. Some rules apply only without faults, so the first audit also runs each drill once, in a drawn order.

import type { SeededRandom } from "../../../../support/random.ts";
import type { Call } from "../../call.ts";
import { drawVariant } from "../../draw.ts";
import { runCron } from "../../faults/operations.ts";
import { AFTERMATH_MS } from "../../health.ts";
import { SMALL_BUDGET_BYTES, SMALL_PART_BYTES } from "../../releases.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import type { Workload } from "../workload.ts";
import { Books, isFull, ROW_BYTES } from "./books.ts";
import { DOCUMENT_BYTES, Events, OWNER_BYTES } from "./events.ts";
import { judgeRefusals, runSeries, SERIES_MS } from "./refusals.ts";
import { COUNTER_START, Shop } from "./shop.ts";

const QUOTA_BYTES = SMALL_BUDGET_BYTES / 2;
/** Beside a quota, another namespace caches this much. So a pass over the shard's rows has a cost. */
const NEIGHBOUR_BYTES = SMALL_BUDGET_BYTES / 3;
/** The shares of the volume that are in use. From three quarters on, the rest is for kept data. */
const VOLUME = { usual: 0.5, full: 0.77 };
/** With this many, the other idempotency records exceed their eighth of the budget. */
const CHATTER_BATCHES = 8;

type Action = (visit: Visit, tag: string) => Promise<unknown>;

export class FullShop implements Workload {
  readonly #world: World;
  readonly #books: Books;
  readonly #shop: Shop;
  readonly #events: Events;
  /** The first has the reports, and gets the drills. With a second one, a split can free space. */
  readonly #tags: readonly [string, ...string[]];
  readonly #hasQuota: boolean;
  #hasDrilled = false;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#hasQuota = random.chance(0.5);
    this.#tags = random.chance(0.7) ? ["{a}"] : ["{a}", "{b}"];
    const space = world.addTenant("shop", this.#hasQuota ? { quotaBytesPerShard: QUOTA_BYTES } : {});
    this.#books = new Books(world, this.#hasQuota ? QUOTA_BYTES : SMALL_BUDGET_BYTES);
    this.#shop = new Shop(space, this.#books);
    this.#events = new Events(world, this.#shop);
    world.deployment.setVariables({ HALO_STORAGE_BYTES_MAX: `${SMALL_BUDGET_BYTES}` });
    world.hasSmallValues = true;
    world.filledWith = "kept data";
    if (random.chance(0.6)) world.deployment.volumeShare = () => (this.#isVolumeFull ? VOLUME.full : VOLUME.usual);
  }

  async setUp(visit: Visit): Promise<void> {
    const [shop, [first]] = [this.#shop, this.#tags];
    for (const tag of this.#tags) {
      const values = { balance: COUNTER_START, views: COUNTER_START, likes: 0, seen: 0 };
      const keptBytes = 4 * 2 * ROW_BYTES;
      await shop.write(visit, "open", { key: tag, effect: "adds", keptBytes }, (halo) =>
        halo.setMany(Object.entries(values).map(([name, value]) => [`${tag}${name}`, value] as const)),
      );
      await shop.set(visit, `${tag}owner`, OWNER_BYTES);
      await shop.set(visit, `${tag}document`, DOCUMENT_BYTES);
      for (const at of [0, 1, 2]) await shop.session(visit, tag, at);
      await this.#events.send(visit, tag, "increment");
    }
    for (const key of shop.reportKeys(first)) await shop.report(visit, key);
    if (this.#hasQuota) await shop.load(visit, `${first}page:`, NEIGHBOUR_BYTES, true, "pages");
    for (const tag of this.#tags.slice(1)) await shop.load(visit, `${tag}order:`, this.#books.limitBytes / 5, false);
    await (visit.random.chance(0.7) ? this.#fillWithOrders(visit, first) : this.#fillWithPages(visit, first));
  }

  step(visit: Visit): Promise<unknown> {
    const [shop, events, { random }] = [this.#shop, this.#events, visit];
    const [tag, report] = [random.pick(this.#tags), random.pick(shop.reportKeys(this.#tags[0]))];
    const size = Math.round(random.logarithmic(1, SMALL_PART_BYTES));
    const actions = {
      event: [3, () => events.send(visit, tag)],
      repeat: [5, () => events.repeat(visit, 1)],
      count: [4, () => shop.count(visit, tag, random.pick(["views", "likes"]))],
      lock: [2, () => shop.lock(visit, tag)],
      limit: [2, () => shop.limit(visit, tag)],
      session: [3, () => shop.session(visit, tag)],
      order: [5, () => shop.order(visit, tag, size, random.pick([undefined, 2_000, 20_000]))],
      page: [4, () => shop.page(visit, tag, size)],
      checkOut: [3, () => shop.checkOut(visit, tag)],
      report: [4, () => shop.report(visit, report)],
      shorten: [1, () => shop.shorten(visit, report)],
      delete: [0.5, () => shop.delete(visit, report)],
      chatter: [0.5, () => shop.chatter(visit, tag, 2)],
      fill: [0.5, () => this.#topUp(visit, tag)],
      compaction: [1.5, () => runCron(this.#world)],
      volume: [0.5, async () => this.#fillVolumeFor(random.logarithmic(500, 10_000))],
    } satisfies Record<string, readonly [weight: number, action: () => Promise<unknown>]>;
    const weights = Object.fromEntries(Object.entries(actions).map(([name, [weight]]) => [name, weight]));
    return actions[drawVariant(random, weights) as keyof typeof actions][1]();
  }

  async audit(visit: Visit): Promise<void> {
    if (!this.#hasDrilled) await this.#drill(visit.random);
    await this.#events.repeat(visit, 12);
    for (const tag of this.#tags) await this.#events.readBalance(visit, tag);
    for (const key of this.#shop.reportKeys(this.#tags[0])) await this.#readReport(visit, key);
  }

  judge(): void {
    this.#books.judge();
    this.#events.judge();
  }

  async #drill(random: SeededRandom): Promise<void> {
    const world = this.#world;
    const drills: Readonly<Record<string, Action>> = {
      "large values beside a cache": (visit, tag) => this.#replaceBesideCache(visit, tag),
      "a compaction": (visit, tag) => this.#fillAfterCompaction(visit, tag),
      "the reserve": (visit, tag) => this.#useReserve(visit, tag),
      "repeated refusals": (visit, tag) => this.#refuseRepeatedly(visit, tag),
    };
    const order = random.shuffled(Object.entries(drills));
    // The reserve stays used up for a day, so this comes last.
    if (random.chance(0.5)) order.push(["a flood of events", (visit, tag) => this.#flood(visit, tag)]);
    this.#hasDrilled = true;
    await world.sleep(AFTERMATH_MS + 1);
    for (const [name, drill] of order) {
      world.note("drill", name);
      await world.visit((visit) => drill(visit, this.#tags[0]), random.pick(world.edges));
    }
  }

  /** The parts of replaced values must give way, although eviction could also free the space. */
  async #replaceBesideCache(visit: Visit, tag: string): Promise<void> {
    const shop = this.#shop;
    await this.#fillWithPages(visit, tag);
    for (let round = 0; round < 3; round++) {
      for (const key of shop.reportKeys(tag)) await shop.report(visit, key);
      await shop.order(visit, tag, 100);
    }
    this.#fillVolumeFor(5_000);
    await visit.sleep(1);
    await shop.page(visit, tag, 100);
    await shop.checkOut(visit, tag);
    await visit.sleep(5_000);
  }

  /** A compaction meets the parts of replaced values, and the same leader then finds its limit full. */
  async #fillAfterCompaction(visit: Visit, tag: string): Promise<void> {
    const shop = this.#shop;
    await this.#makeSpace(visit, tag);
    for (let round = 0; round < 4; round++) {
      await shop.report(visit, visit.random.pick(shop.reportKeys(tag)));
      await runCron(this.#world);
      await visit.sleep(3_000);
    }
    await this.#fillWithOrders(visit, tag);
  }

  async #useReserve(visit: Visit, tag: string): Promise<void> {
    const [shop, events] = [this.#shop, this.#events];
    const [report = ""] = visit.random.shuffled(shop.reportKeys(tag));
    await shop.report(visit, report);
    await this.#fillWithOrders(visit, tag);
    await events.send(visit, tag, "increment");
    await shop.chatter(visit, tag, CHATTER_BATCHES);
    await events.repeat(visit, 12);
    await this.#topUp(visit, tag);
    await shop.count(visit, tag, "likes");
    await shop.lock(visit, tag);
    await shop.limit(visit, tag);
    await events.send(visit, tag);
    await this.#addNoData(visit, tag);
  }

  async #addNoData(visit: Visit, tag: string): Promise<void> {
    const shop = this.#shop;
    await shop.count(visit, tag, "views");
    await shop.session(visit, tag);
    const keys = shop.reportKeys(tag).toSorted((one, other) => this.#sizeOf(other) - this.#sizeOf(one));
    await shop.shorten(visit, keys[0] ?? "");
  }

  /** Compares a series of refused writes with one that was stored while the limit had space. Small values keep expiring during both. */
  async #refuseRepeatedly(visit: Visit, tag: string): Promise<void> {
    const [world, shop] = [this.#world, this.#shop];
    const key = shop.newKey(`${tag}order:`);
    await this.#makeSpace(visit, tag);
    await shop.set(visit, key, SMALL_PART_BYTES);
    for (let ttlMs = 10_000; ttlMs < 2 * SERIES_MS + 20_000; ttlMs += 3_500) await shop.order(visit, tag, 1, ttlMs);
    await shop.load(visit, `${tag}order:`, this.#freeBytes(tag, 0.6), false);
    const series = (write: () => Promise<Call>) =>
      runSeries(world, visit, () => shop.session(visit, tag).then(() => write()));
    const stored = await series(() => shop.set(visit, key, SMALL_PART_BYTES));
    await this.#fillWithOrders(visit, tag);
    const refused = await series(() => shop.order(visit, tag, SMALL_PART_BYTES));
    judgeRefusals(world, this.#books, stored, refused);
  }

  /** New events use up the reserve, which must have an end. Locks and limits go on, and the namespace can be emptied. */
  async #flood(visit: Visit, tag: string): Promise<void> {
    const [books, events, startMs] = [this.#books, this.#events, this.#world.nowMs];
    if (!(await this.#fillWithOrders(visit, tag))) return;
    const epoch = this.#epoch;
    const sendUntilRefused = async (kind: "exchange" | "increment", count: number) => {
      let call = await events.send(visit, tag, kind);
      for (let left = count; left > 1 && call.outcome === "ok"; left--) call = await events.send(visit, tag, kind);
      return call;
    };
    const last = await sendUntilRefused("exchange", books.limitBytes / 3 / DOCUMENT_BYTES);
    if (last.outcome === "ok" && epoch === this.#epoch && books.isCalm(startMs, last.endMs))
      books.report("the reserve has no end", last, "the records add a third to a full limit");
    if (isFull(await sendUntilRefused("increment", 20))) this.#world.count("reserve used up");
    await this.#shop.lock(visit, tag);
    await this.#shop.limit(visit, tag);
    await events.repeat(visit, 6);
    await this.#addNoData(visit, tag);
    await this.#shop.delete(visit, `${tag}session:0`);
    await this.#makeSpace(visit, tag);
    await this.#shop.order(visit, tag, 100);
  }

  async #makeSpace(visit: Visit, tag: string): Promise<void> {
    await this.#shop.purge(visit, `${tag}order:`);
  }

  async #fillWithPages(visit: Visit, tag: string): Promise<void> {
    await this.#makeSpace(visit, tag);
    await this.#shop.load(visit, `${tag}page:`, this.#freeBytes(tag, 1), true);
  }

  /** Returns whether the limit is full. */
  async #fillWithOrders(visit: Visit, tag: string): Promise<boolean> {
    await this.#shop.load(visit, `${tag}order:`, this.#freeBytes(tag, 0.85), false);
    return this.#topUp(visit, tag);
  }

  /** Stores ever smaller orders. Returns whether the smallest was refused. */
  async #topUp(visit: Visit, tag: string): Promise<boolean> {
    let size = SMALL_PART_BYTES;
    for (let left = 100; size >= 1 && left > 0; left--) {
      const call = await this.#shop.order(visit, tag, size);
      if (isFull(call)) size = Math.floor(size / 8);
      else if (call.outcome !== "ok") break;
    }
    return size === 0;
  }

  /** The kept bytes that are certain to fit into `share` of the limit. */
  #freeBytes(tag: string, share: number): number {
    const { nowMs } = this.#world;
    return share * this.#books.limitBytes - this.#books.keptBytesBeside(tag, nowMs, nowMs);
  }

  async #readReport(visit: Visit, key: string): Promise<void> {
    const [{ space }, size] = [this.#shop, this.#books.sizeOf(key)];
    if (size === undefined) return;
    const call = await visit.call(
      { label: `get ${key}`, space, needs: [key], kind: "read", role: "impatient" },
      async () => (await visit.client(space).get(key, visit.app.text, { consistency: "strong" }))?.length,
    );
    if (call.outcome === "ok" && call.value !== size)
      this.#world.violation("safety", "kept value is lost", `${key}: ${call.value} of ${size} bytes`, { call });
  }

  /** Other data fills the volume, if there is one. */
  #fillVolumeFor(ms: number): void {
    const { deployment, nowMs } = this.#world;
    if (deployment.volumeShare !== undefined) this.#books.volumeFull.push({ fromMs: nowMs, untilMs: nowMs + ms });
  }

  get #isVolumeFull(): boolean {
    return this.#books.volumeFull.some(({ untilMs }) => untilMs > this.#world.nowMs);
  }

  get #epoch(): number | undefined {
    return this.#world.topologies.current(this.#shop.space.home)?.epoch;
  }

  #sizeOf(key: string): number {
    return this.#books.sizeOf(key) ?? 0;
  }
}
