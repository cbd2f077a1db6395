// Values whose tags differ only in case. A purge must match the tag of a kept value exactly, and ignore case for a value
// that was written as evictable or with `Cache-Tag` (docs/use/purge.md, "Keys or tags").
//
// One request at a time works on a group of values, so each read has one allowed result.

import { tagsHeader } from "../../../../../common/keys/tags.ts";
import type { SeededRandom } from "../../../../support/random.ts";
import type { CallSpec, Space } from "../../call.ts";
import { drawOptions, drawVariant } from "../../draw.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { httpCall } from "../http-call.ts";

const IDLE_GROUPS_MAX = 3;
/** The last one makes a tag of the greatest length. */
const STEMS = ["User:Ada", "User:Émile", `User:${"Ab".repeat(60)}`];

interface Value {
  readonly key: string;
  readonly tag: string;
  readonly kind: "kept" | "evictable" | "fill" | "Cache-Tag";
  /** What has happened to it, for the message of a violation. */
  readonly history: string[];
}

interface Group {
  readonly spellings: readonly string[];
  /** The values that must exist. */
  values: readonly Value[];
  readonly createdMs: number;
}

export class Spellings {
  readonly #world: World;
  readonly #space: Space;
  /** A request takes its group out, and puts it back only if all its calls have succeeded. */
  readonly #idle: Group[] = [];
  #groups = 0;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#space = world.addSpace("spellings", drawOptions(random, { evict: [true, false] }, 0.5));
  }

  async step(visit: Visit): Promise<void> {
    const { random } = visit;
    const group = this.#idle.length < IDLE_GROUPS_MAX ? undefined : this.#idle.shift();
    if (group === undefined) return await this.#create(visit);
    const isKnown = random.chance(0.5) ? await this.#change(visit, group) : await this.#purge(visit, group);
    if (isKnown && group.values.length > 0) this.#idle.push(group);
  }

  async audit(visit: Visit): Promise<void> {
    for (const group of this.#idle.splice(0)) if (await this.#purge(visit, group)) this.#idle.push(group);
  }

  #spec(label: string, needs: CallSpec["needs"], kind: CallSpec["kind"] = "write"): CallSpec {
    return { label, space: this.#space, needs, kind };
  }

  async #create(visit: Visit): Promise<void> {
    const { random } = visit;
    const id = `${this.#groups++}`.padStart(3, "0");
    const stem = `${random.pick(STEMS)}${id}`;
    const spellings = [stem, stem.toLowerCase(), stem.toUpperCase()];
    const values = Array.from({ length: 4 }, (_, at): Value => {
      const kind = drawVariant<Value["kind"]>(random, { kept: 4, evictable: 1, fill: 1, "Cache-Tag": 2 });
      return { key: `${id}-${at}`, tag: random.pick(spellings), kind, history: [kind] };
    });
    const createdMs = this.#world.nowMs;
    const isStored = await Promise.all(values.map((value) => this.#write(visit, value)));
    this.#idle.push({ spellings, values: values.filter((_, at) => isStored[at]), createdMs });
  }

  /** Returns whether the value is certainly stored. */
  async #write(visit: Visit, { key, tag, kind }: Value): Promise<boolean> {
    if (kind === "Cache-Tag") {
      const headers = { "Cache-Tag": tagsHeader([tag]) };
      const request = { space: this.#space, line: `PUT /v1/kv/${key}`, body: "1", headers };
      const { value } = await httpCall(this.#world, visit, request);
      return value !== undefined && value.status < 300;
    }
    // The default `onError` would also blame the other writes of the group for a fill that falls back.
    const [halo, tags] = [visit.client(this.#space, { onError: () => undefined }), [tag]];
    const spec = this.#spec(`store ${key} (${kind}) with the tag ${tag}`, [key]);
    const { value } = await visit.call(spec, async () => {
      if (kind === "fill") return (await halo.getOrSetEntry(key, () => 1, { tags, ttlMs: 1e10 })).version;
      return (await halo.set(key, 1, { tags, evictable: kind === "evictable" })).version;
    });
    return value !== undefined;
  }

  /** Changes each value in a way that keeps its tags. Returns false if the group's state is unknown. */
  async #change(visit: Visit, { values }: Group): Promise<boolean> {
    const halo = visit.client(this.#space);
    const calls = values.map(({ key, history }) => {
      const changes = {
        touch: () => halo.touch(key, { persist: true }),
        append: () => halo.append(key, "0"),
        increment: () => halo.increment(key),
      };
      // A long number would be too large for `increment`.
      const name = history.length > 10 ? "touch" : visit.random.pick(["touch", "append", "increment"] as const);
      history.push(name);
      return visit.call<unknown>(this.#spec(`${name} ${key}`, [key]), changes[name]);
    });
    return (await Promise.all(calls)).every(({ outcome }) => outcome === "ok");
  }

  /** Purges one spelling, and judges all values. Returns false if the group's state is unknown. */
  async #purge(visit: Visit, group: Group): Promise<boolean> {
    const [world, { random }, { values }] = [this.#world, visit, group];
    if (values.length === 0) return false;
    const halo = visit.client(this.#space);
    const tag = random.pick(group.spellings);
    // These values have no stale windows, so a soft purge removes them too.
    const scope = { tags: [tag.normalize(random.pick(["NFC", "NFD"]))], soft: random.chance(0.3) };
    const spec = { ...this.#spec(`purge ${JSON.stringify(scope)}`, "home"), isPurge: true };
    if ((await visit.call(spec, () => halo.purge(scope))).outcome !== "ok") return false;
    const keys = values.map(({ key }) => key);
    const call = await visit.call(this.#spec(`read ${keys}`, keys, "read"), async () =>
      (await halo.getEntries(keys, { consistency: "strong" })).map((entry) => entry !== undefined),
    );
    if (call.value === undefined) return false;
    for (const [at, value] of values.entries()) {
      const mustStay = value.kind === "kept" && value.tag !== tag;
      if (value.tag !== tag) this.#countOtherSpelling(group, value);
      if (call.value[at] === mustStay) continue;
      const kind = mustStay ? "purge removes another spelling" : "purge misses a tag";
      const message = `${value.key} (${value.history.join(", ")}) has the tag ${value.tag}, and ${tag} was purged`;
      world.violation("safety", kind, message, { call });
    }
    group.values = values.filter((_, at) => call.value?.[at]);
    return true;
  }

  #countOtherSpelling({ createdMs }: Group, { key, kind, history }: Value): void {
    const world = this.#world;
    world.judged(kind === "kept" ? "a kept value's tag matches exactly" : "a cached value's tag ignores case");
    if (history.length > 1) world.judged("a tag keeps its matching after a change");
    if (world.topologies.hasMoved(this.#space, key, createdMs, world.nowMs))
      world.judged("a tag keeps its matching after a slot move");
  }
}
