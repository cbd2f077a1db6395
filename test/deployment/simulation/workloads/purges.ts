// Purges of every kind, while visitors request pages that are built from other cached values. purges/nested-rule.ts judges
// the pages, and purges/spellings.ts has the tags that differ only in case.

import type { PurgeScope } from "../../../../client/index.ts";
import { storedKey } from "../../../../common/keys/keyspace.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { readSettings } from "../../../../settings/read.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, CallSpec, Space } from "../call.ts";
import { drawVariant } from "../draw.ts";
import { namesOf } from "../faults/strike.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { mayApply } from "./caches.ts";
import { checkNestedLoads, type Purge } from "./purges/nested-rule.ts";
import { Site } from "./purges/site.ts";
import { Spellings } from "./purges/spellings.ts";
import type { Workload } from "./workload.ts";

const SITES = 3;
const ATTEMPTS_MAX = 3;
/** The most requests that one purge starts beside itself. */
const VISITORS_MAX = 6;
/** The most reads that wait for a purge to remove a kept value. */
const POLLS_MAX = 6;
/** Matches the name of the call for tags and prefixes, and the fingerprint in the packed batch for keys. */
const PURGE_CALL = /"purge\\?"/;

/** A kept value that is written again as soon as a purge has removed it. Only that purge names its key or its tag. */
interface Successor {
  readonly purge: Purge;
  readonly key: string;
  /** When the write of the removed value began. */
  readonly sinceMs: number;
  /** Whether the value exists after the purge has resolved. */
  readonly read: Call<boolean>;
}

export const purges = (world: World, random: SeededRandom): Workload => new Purges(world, random);

class Purges implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #sites: readonly Site[];
  readonly #spellings: Spellings;
  readonly #purges: Purge[] = [];
  readonly #successors: Successor[] = [];
  /** When each site was last chosen for a purge, until that purge and its checks have ended. */
  readonly #busySinceMs = new Map<Site, number>();
  /** The share of purges that may overlap another one of their site. */
  readonly #overlapShare: number;
  /** The share of purges that reach one shard late. */
  readonly #lateShare: number;
  /** No purge is delayed before this time. Delays without a gap would amount to an outage. */
  #nextDelayMs = 0;
  #scenes = 0;

  constructor(world: World, random: SeededRandom) {
    const HALO_SHARDS = random.pick(["2-3", "2-4", "3-4"]);
    const isAccepted = readSettings({ ...world.deployment.variables, HALO_SHARDS }).ok;
    if (world.settings.HALO_SHARDS.min === 1 && isAccepted && random.chance(world.homes.length === 1 ? 0.9 : 0.4))
      world.deployment.setVariables({ HALO_SHARDS });
    this.#world = world;
    this.#space = world.addSpace("purges");
    this.#sites = Array.from({ length: SITES }, (_, at) => new Site(world, random, this.#space, `site${at}`));
    this.#spellings = new Spellings(world, random);
    this.#overlapShare = random.pick([0, 0.1, 0.5]);
    this.#lateShare = random.pick([0.3, 0.6, 0.9]);
  }

  step(visit: Visit): Promise<unknown> {
    const [world, { random }] = [this.#world, visit];
    const site = random.pick(this.#sites);
    const kind = drawVariant(random, { view: 3, purge: 3, spellings: 2 });
    if (kind === "spellings") return this.#spellings.step(visit);
    // A purge whose request has ended early leaves its site marked.
    const isBusy = world.nowMs - (this.#busySinceMs.get(site) ?? 0) < 20_000;
    if (kind === "purge" && (!isBusy || random.chance(this.#overlapShare))) return this.#scene(visit, site);
    const depth = random.chance(0.7) ? 0 : random.below(site.levels.length);
    return site.view(visit, depth, undefined, random.pick([this.#space.home, ...world.homes]));
  }

  async audit(visit: Visit): Promise<void> {
    for (const site of this.#sites) await this.#world.visit((one) => site.view(one, 0, "strong"));
    await this.#spellings.audit(visit);
  }

  judge(): void {
    for (const site of this.#sites) checkNestedLoads(this.#world, site, this.#purges);
    for (const successor of this.#successors) this.#checkSuccessor(successor);
  }

  /** Purges a site while visitors request it, and then requests what they have stored. */
  async #scene(visit: Visit, site: Site): Promise<void> {
    const [world, { random }] = [this.#world, visit];
    const name = `kept-${this.#scenes++}.`;
    const view = (consistency?: "strong") =>
      world.visit((one) => site.view(one, 0, consistency), random.pick(world.edges));
    this.#busySinceMs.set(site, world.nowMs);
    const sinceMs = world.nowMs;
    const [hasKept] = await Promise.all([
      random.chance(0.5) && this.#setKept(visit, name),
      visit.invocation.waitFor(view()),
    ]);
    const scope = drawScope(random, site, hasKept ? name : undefined);
    const lateMs = random.chance(this.#lateShare) ? this.#delayPurges(random, site) : 0;
    let isRunning = true;
    const purging = this.#purge(visit, site, scope).finally(() => {
      isRunning = false;
    });
    const everyMs = lateMs / 4 + random.logarithmic(2, 100);
    const visitors = async () => {
      const views = [];
      while (isRunning && views.length < VISITORS_MAX) {
        await visit.sleep(random.exponential(everyMs));
        views.push(view());
      }
      await visit.invocation.waitFor(Promise.all(views));
    };
    const [purge, isReplaced] = await Promise.all([
      purging,
      hasKept && this.#replaceKept(visit, name, everyMs, () => isRunning),
      visitors(),
    ]);
    if (purge !== undefined && isReplaced)
      this.#successors.push({ purge, key: name, sinceMs, read: await this.#readKept(visit, name) });
    await visit.sleep(1);
    // If the first request builds the page from a stored fragment, the second gets that page.
    for (let views = 0; views < 2; views++) await visit.invocation.waitFor(view("strong"));
    this.#busySinceMs.delete(site);
  }

  /** Repeats the purge until it resolves. Returns it only if all attempts had the same idempotency key. */
  async #purge(visit: Visit, site: Site, scope: PurgeScope): Promise<Purge | undefined> {
    const [world, { random }] = [this.#world, visit];
    const { namespace, home } = this.#space;
    const isOfOneHome = random.chance(0.15);
    const root = visit.rootClient({ namespace });
    const halo = isOfOneHome ? root.at(home) : root;
    const idempotencyKey = random.chance(0.6) ? `purge-${this.#scenes}-${random.below(1e9)}` : undefined;
    const levels = (scope.all ? this.#sites : [site]).flatMap((one) => one.levels);
    const keys = levels.map(({ key }) => key);
    const begin = (): Purge => {
      const homes = isOfOneHome ? [home] : world.homes;
      const purge = { attempts: [], homes, keys, isSoft: scope.soft === true, isOfAll: scope.all === true };
      this.#purges.push(purge);
      return purge;
    };
    const first = begin();
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const purge = attempt === 0 || idempotencyKey !== undefined ? first : begin();
      const deadlineMs = attempt === 0 && random.chance(0.25) ? Math.ceil(random.logarithmic(5, 1_000)) : undefined;
      const spec: CallSpec = {
        label: `purge ${JSON.stringify({ ...scope, idempotencyKey, deadlineMs })}${isOfOneHome ? ` in ${home}` : ""}`,
        space: this.#space,
        needs: isOfOneHome ? "home" : "homes",
        kind: "write",
        role: deadlineMs === undefined ? "client" : "impatient",
        isPurge: true,
      };
      const send = () => halo.purge(scope, { idempotencyKey, deadlineMs });
      const { outcome } = await visit.call(spec, send, (call) => purge.attempts.push(call));
      if (outcome === "ok" && attempt > 0) world.count(`purge repeated with ${idempotencyKey ? "its" : "a new"} key`);
      if (outcome === "ok") return purge === first ? purge : undefined;
      await visit.sleep(random.logarithmic(10, 5_000));
    }
    return undefined;
  }

  /**
   * Delays the purges that reach the shard of an inner level, and returns for how long. Meanwhile, it may crash the
   * page's leader. The storm's faults rarely fall between two shards' parts of a purge.
   */
  #delayPurges(random: SeededRandom, site: Site): number {
    const world = this.#world;
    const [ofPage, ...inner] = this.#shardsOf(site);
    const late = random.shuffled(inner).find((shard) => shard !== ofPage);
    if (ofPage === undefined || late === undefined || world.nowMs < this.#nextDelayMs) return 0;
    const ms = random.pick([300, 1_000, 1_000, 3_500, 3_500]);
    const untilMs = world.nowMs + ms;
    this.#nextDelayMs = untilMs + ms;
    let leader: string | undefined;
    const delay = ({ from, to, args }: ObjectCall) => {
      if (from.startsWith("halo:") || !PURGE_CALL.test(JSON.stringify(args))) return undefined;
      if (to.startsWith(ofPage)) leader = to;
      return to.startsWith(late) ? world.sleep(untilMs - world.nowMs) : undefined;
    };
    world.onCall.add(delay);
    world.time.after(ms, () => world.onCall.delete(delay));
    world.note("fault", `purges reach ${late}* late, for ${ms} ms`);
    const machines = namesOf(world.objects).filter((name) => name.startsWith(late));
    world.disturb({ kind: "late_purge", machines, effect: "delay" }, ms);
    if (random.chance(0.25)) world.time.after(random.between(0, ms / 3), () => this.#crash(leader));
    return ms;
  }

  /** For each level: how the names of its shard's replicas begin. Undefined: its home has not begun. */
  #shardsOf({ levels }: Site): readonly (string | undefined)[] {
    let { home } = this.#space;
    return levels.map((level) => {
      home = level.home ?? home;
      const topology = this.#world.topologies.current(home);
      const slot = slotOf(storedKey(this.#space.namespace, level.key));
      return topology && `halo:${topology.cluster}:s${topology.slots[slot]}:`;
    });
  }

  #crash(name: string | undefined): void {
    const world = this.#world;
    const object = world.objects.find((one) => one.name === name);
    if (object === undefined) return;
    world.note("fault", `crash ${name}`);
    world.disturb({ kind: "crash", machines: [object.name], effect: "outage" }, 0);
    world.count("crash during a purge");
    object.crash();
  }

  /** Returns whether the value is stored. */
  async #setKept(visit: Visit, key: string): Promise<boolean> {
    const spec: CallSpec = { label: `set ${key}`, space: this.#space, needs: [key], kind: "write" };
    const send = () => visit.client(this.#space).set(key, 1, { tags: [key], ttlMs: 1e7 });
    return (await visit.call(spec, send)).outcome === "ok";
  }

  #readKept(visit: Visit, key: string): Promise<Call<boolean>> {
    const spec: CallSpec = { label: `read ${key}`, space: this.#space, needs: [key], kind: "read" };
    return visit.call(spec, async () => (await visit.client(this.#space).get(key, { consistency: "strong" })) === 1);
  }

  /** Waits until the running purge has removed the kept value, and writes it again. Returns whether it has done so. */
  async #replaceKept(visit: Visit, key: string, everyMs: number, isRunning: () => boolean): Promise<boolean> {
    for (let polls = 0; polls < POLLS_MAX && isRunning(); polls++) {
      await visit.sleep(everyMs / 2);
      if ((await this.#readKept(visit, key)).value === false) return isRunning() && (await this.#setKept(visit, key));
    }
    return false;
  }

  #checkSuccessor({ purge, key, sinceMs, read }: Successor): void {
    const world = this.#world;
    const mayRemove = (other: Purge) =>
      other !== purge && other.isOfAll && other.attempts.some((call) => mayApply(call, sinceMs, read.endMs));
    if (read.value === undefined || this.#purges.some(mayRemove)) return;
    // docs/reference/edge-cases.md: a key's new shard may apply a repeated purge again.
    if (world.topologies.hasMoved(this.#space, key, sinceMs, read.endMs)) return;
    world.judged("a purge removes a kept value only once");
    if (!read.value)
      world.violation("safety", "purge removes a later kept value", `${key} is gone again`, { call: read });
  }
}

/** Draws a scope that covers all levels of the site. `kept` is the key and the tag of one more value. */
function drawScope(random: SeededRandom, site: Site, kept: string | undefined): PurgeScope {
  const more = kept === undefined ? [] : [kept];
  const keys = site.levels.map(({ key }) => key);
  const scopes = {
    tags: { tags: [site.tag, ...more] },
    prefixes: { prefixes: [...site.prefixes, ...more] },
    keys: { keys: [...keys, ...more] },
    mixed: { keys: [random.pick(keys), ...more], tags: [site.tag, ...more.filter(() => random.chance(0.5))] },
    all: { all: true },
  } as const;
  const kind = drawVariant(random, { tags: 4, prefixes: 2, keys: 3, mixed: 2, all: 0.5 });
  return { ...scopes[kind], ...(random.chance(0.4) && { soft: true }) };
}
