// A page that is edited while several browsers load it. An edit changes the origin's data, and then invalidates the page
// with a POST or a soft purge of its key. No request that begins after the edit may get older data.

import type { Consistency } from "../../../../client/index.ts";
import type { Space } from "../call.ts";
import { drawVariant } from "../draw.ts";
import { BROWSERS, drawFront, PAGE, PAGE_KEY, requestPage, resultOf } from "./pages.ts";
import { readOf, type Site } from "./site.ts";

const ROUNDS = 3;
/** The requests of a round begin within this time, so that an edit meets each step of a load. */
const OVERLAP_MS = 400;
const LOADS_MS = [20, 200, 400];

export class EditedPage {
  readonly #site: Site;
  readonly #space: Space;
  /** The version of the origin's data. */
  #version = 0;
  /** The edits that Halo has confirmed. */
  readonly #edits: { readonly version: number; readonly endMs: number }[] = [];

  constructor(site: Site, namespace: string) {
    this.#site = site;
    this.#space = { ...site.space, namespace };
  }

  /** In each round, one browser stores the first variant. The others then move or replace it, beside an edit. */
  async run(): Promise<void> {
    const { phase, random, world } = this.#site;
    const soon = (task: () => Promise<void>) => world.sleep(random.between(0, OVERLAP_MS)).then(task);
    for (let round = 0; round < ROUNDS; round++) {
      const [first = {}, ...others] = random.shuffled(BROWSERS);
      await this.#view(first, "en", "strong");
      if (random.chance(0.3)) await world.sleep(4 * phase.pauseMs);
      const views = others.map((browser) =>
        soon(() => this.#view(browser, random.pick(["en", "en", "de"]), this.#site.drawLevel())),
      );
      await Promise.all([...views, soon(() => this.#edit())]);
    }
    await this.#view(random.pick(BROWSERS), "en", "strong");
  }

  async #view(browser: Readonly<Record<string, string>>, language: string, consistency: Consistency): Promise<void> {
    const [site, space] = [this.#site, this.#space];
    const { random, world } = site;
    const options = { ttlMs: site.drawDurationMs() * random.pick([1, 30]), ...site.drawWindows(), tags: [] };
    const headers = { "accept-language": language, ...browser };
    const page = { ...drawFront(random), headers, options, passesWaitUntil: random.chance(0.5) };
    const label = `view ${space.namespace} ${JSON.stringify({ consistency, ...page })}`;
    const sent = await site.request({ label, space }, async (_, visit) => {
      const origin = async () => {
        const text = `${language} ${this.#version}`;
        world.note(visit.edge.machine, `loads ${text}`);
        await visit.sleep(random.pick(LOADS_MS));
        return new Response(text);
      };
      const halo = visit.client(space, { consistency });
      return await resultOf(await requestPage(visit, halo, { ...page, url: PAGE, origin }));
    });
    const { startMs, boundMs } = readOf(sent, consistency);
    const edit = this.#edits.findLast(({ endMs }) => endMs < startMs - boundMs);
    if (edit === undefined || sent.call.value === undefined) return;
    const [gotLanguage, version] = `${sent.call.value.text}`.split(" ");
    const isRight = gotLanguage === language && Number(version) >= edit.version;
    site.check("calm: a page is not older than its last edit", isRight, sent.call);
  }

  async #edit(): Promise<void> {
    const [site, space] = [this.#site, this.#space];
    const { random } = site;
    const kind = drawVariant(random, { POST: 3, "soft purge": 1 });
    const page = { ...drawFront(random), url: PAGE, options: { tags: [] }, passesWaitUntil: random.chance(0.5) };
    const origin = async () => new Response(`${++this.#version}`);
    const label = `${kind} of ${space.namespace} ${JSON.stringify(page)}`;
    const { call, endMs } = await site.request({ label, space }, async (halo, visit) => {
      if (kind === "POST") {
        const { note } = await resultOf(await requestPage(visit, halo, { ...page, method: kind, origin }));
        return !note.includes("detail=not-invalidated");
      }
      this.#version++;
      await halo.purge({ keys: [PAGE_KEY], soft: true });
      return true;
    });
    if (call.value === true) this.#edits.push({ version: this.#version, endMs });
  }
}
