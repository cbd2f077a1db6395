// Pure. Merges the shards' sorted pages into one page of a scan.
//
// Keys are spread evenly, so each shard is first asked only for its share of the page. A shard whose reply ends before
// the page does is "lagging", and is asked again. The page ends where the first lagging shard has stopped, because keys
// beyond that position may be missing. The edge thus holds about one page, however many shards there are.

import { compareListed, indexKeyOf, positionAfter } from "../../../common/keys/listing.ts";
import { listedBytes } from "../../../durable/wire/commands.ts";
import type { ScanItem, ScanOk } from "../../../durable/wire/protocol.ts";
import { REPLY_VALUE_BYTES_MAX, type ScanPage, type ScanQuery } from "../operations.ts";
import { weakest } from "../shard-answers.ts";

/** Maximum number of rounds of calls for one page. After them, the page is short. */
export const ROUNDS_MAX = 4;
/** Maximum number of shards that each round after the first asks. */
export const LAGGING_MAX = 16;
/** A page that has items ends once less than this share of its bytes is left, because a call would add little. */
const BYTES_LEFT_MIN = 1 / 4;

/** What to ask one shard for. */
export interface PageRequest<Shard> {
  readonly shard: Shard;
  readonly position: string | undefined;
  readonly limit: number;
  readonly bytesMax: number;
}

interface Unfinished<Shard> {
  readonly shard: Shard;
  readonly position: string;
  readonly nextBytes: number;
}

/** `Shard` identifies a source of sorted pages. No two sources have the same key. */
export class PageMerge<Shard> {
  readonly #query: ScanQuery;
  readonly #bytesMax: number;
  /** The first items of all replies, in order, each with the position after it. At most `limit`. */
  #held: readonly { readonly item: ScanItem; readonly after: string }[] = [];
  /** Whether items beyond the limit were dropped. */
  #isCut = false;
  readonly #unfinished = new Map<Shard, Unfinished<Shard>>();
  readonly #replies: Pick<ScanOk, "from" | "level">[] = [];
  #rounds = 0;
  #revision = 0;

  constructor(query: ScanQuery) {
    this.#query = query;
    this.#bytesMax = query.replyBytesMax ?? REPLY_VALUE_BYTES_MAX;
  }

  firstRound(shards: readonly Shard[]): readonly PageRequest<Shard>[] {
    const limit = shareOf(this.#query.limit, shards.length);
    const bytesMax = Math.floor(this.#bytesMax / shards.length);
    return shards.map((shard) => ({ shard, position: this.#query.position, limit, bytesMax }));
  }

  /** Adds the replies of one round. Returns the requests of the next round: none if the page is ready. */
  add(replies: readonly (readonly [shard: Shard, page: ScanOk])[]): readonly PageRequest<Shard>[] {
    const { limit, reverse } = this.#query;
    const held = [...this.#held];
    for (const [shard, { items, next, nextBytes = 0, from, level, revision }] of replies) {
      for (const item of items) held.push({ item, after: positionAfter(indexKeyOf(item.key), reverse) });
      if (next === undefined) this.#unfinished.delete(shard);
      else this.#unfinished.set(shard, { shard, position: next, nextBytes });
      this.#revision = Math.max(this.#revision, revision);
      this.#replies.push({ from, level });
    }
    this.#isCut ||= held.length > limit;
    this.#held = held.sort((left, right) => this.#compare(left.after, right.after)).slice(0, limit);
    return ++this.#rounds < ROUNDS_MAX ? this.#nextRound() : [];
  }

  get page(): ScanPage {
    const horizon = this.#lagging()[0]?.position;
    const hasMore = this.#isCut || this.#unfinished.size > 0;
    return {
      status: "ok",
      items: this.#itemsBefore(horizon),
      next: horizon ?? (hasMore ? this.#held.at(-1)?.after : undefined),
      revision: this.#revision,
      from: this.#replies.map(({ from }) => from),
      level: weakest(this.#replies.map(({ level }) => level)),
    };
  }

  #nextRound(): readonly PageRequest<Shard>[] {
    const lagging = this.#lagging().slice(0, LAGGING_MAX);
    const ready = this.#itemsBefore(lagging[0]?.position).length;
    let bytesLeft = this.#held.reduce((left, { item }) => left - listedBytes(item), this.#bytesMax);
    if (ready > 0 && bytesLeft < BYTES_LEFT_MIN * this.#bytesMax) return [];
    const limit = shareOf(this.#query.limit - ready, lagging.length);
    const bytesShare = Math.floor(bytesLeft / lagging.length);
    const requests: PageRequest<Shard>[] = [];
    for (const { shard, position, nextBytes } of lagging) {
      const bytesMax = Math.max(bytesShare, nextBytes);
      // The first item of a page may exceed the page's bytes. Otherwise the scan could never pass it.
      if (bytesMax > bytesLeft && ready + requests.length > 0) break;
      bytesLeft -= bytesMax;
      requests.push({ shard, position, limit, bytesMax });
    }
    return requests;
  }

  /** The shards that may have further items of this page, the one that is furthest behind first. */
  #lagging(): readonly Unfinished<Shard>[] {
    const end = this.#held[this.#query.limit - 1]?.after;
    return [...this.#unfinished.values()]
      .filter(({ position }) => end === undefined || this.#compare(position, end) < 0)
      .sort((left, right) => this.#compare(left.position, right.position));
  }

  #itemsBefore(position: string | undefined): readonly ScanItem[] {
    return this.#held
      .filter(({ after }) => position === undefined || this.#compare(after, position) <= 0)
      .map(({ item }) => item);
  }

  #compare(left: string, right: string): number {
    return compareListed(left, right, this.#query.reverse);
  }
}

/** How many of `items` to ask each shard for: its mean share and three standard deviations, which it rarely exceeds. */
function shareOf(items: number, shards: number): number {
  const mean = items / shards;
  return Math.min(items, Math.ceil(mean + 3 * Math.sqrt(mean)) + 1);
}
