// Keeps the newest topology in the Cache API of the data centre, so that a new isolate starts with it instead of a
// guess. The entry is only a shortcut: replicas correct an outdated one, and the Directory any other (topology-holder.ts).
// On workers.dev, the Cache API stores nothing.

import { inTime, pause } from "../../common/time/in-time.ts";
import { edgeTopologyOf } from "../../routing/topology/edge-topology.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { Timers } from "./ports.ts";

/** RFC 6761 guarantees that this host does not exist. */
const ENTRY_URL = "https://topology.halo.invalid/";
/** A year. A topology never expires, and the next isolate replaces an entry that was evicted. */
const CACHE_CONTROL = "max-age=31536000";
/** How long the first requests of an isolate wait for the cache. */
const LOAD_MS_MAX = 100;
/** The first polling interval of a request that waits for another one's lookup. It then doubles. */
const POLL_MS = 2;

interface TopologyCachePorts {
  /** Opens a cache that no other cluster or deployment uses. */
  openCache(): Promise<Cache>;
  readonly timers: Timers;
  now(): number;
  /** Keeps the work going after the current request has ended. */
  background(work: Promise<unknown>): void;
}

export class TopologyCache {
  readonly #ports: TopologyCachePorts;
  #isLoaded = false;
  /** Race: the platform cancels the request that looks up, and its promise never settles. So a time guards the retry. */
  #lookupEndsAt = Number.NEGATIVE_INFINITY;

  constructor(ports: TopologyCachePorts) {
    this.#ports = ports;
  }

  /** Whether a lookup has ended. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /**
   * Concurrent calls share one lookup, because it counts as a subrequest. The first caller's `install` gets the unchecked
   * document, or undefined if there is none, or the cache has failed or is slow.
   */
  async load(install: (document: unknown) => void): Promise<void> {
    if (this.#isLoaded) return;
    const { background, now, timers } = this.#ports;
    if (now() < this.#lookupEndsAt) return this.#waitForLookup();
    this.#lookupEndsAt = now() + LOAD_MS_MAX;
    const lookup = inTime(this.#read(), LOAD_MS_MAX, timers).then((document) => {
      this.#isLoaded = true;
      install(document);
    });
    background(lookup);
    await lookup;
  }

  /** Each request has a timer of its own: a promise that another request resolves may never continue in this one. */
  async #waitForLookup(): Promise<void> {
    let leftMs = Math.min(LOAD_MS_MAX, this.#lookupEndsAt - this.#ports.now());
    for (let pollMs = POLL_MS; !this.#isLoaded && leftMs > 0; leftMs -= pollMs, pollMs *= 2) {
      await pause(Math.min(pollMs, leftMs), this.#ports.timers);
    }
  }

  /** Never rejects. Race: another isolate may overwrite the entry with an older topology, which a replica corrects. */
  async save(topology: Topology): Promise<void> {
    await this.#write(topology).catch(() => undefined);
  }

  async #read(): Promise<unknown> {
    return (await (await this.#ports.openCache()).match(ENTRY_URL))?.json();
  }

  async #write(topology: Topology): Promise<void> {
    const response = Response.json(edgeTopologyOf(topology), { headers: { "Cache-Control": CACHE_CONTROL } });
    await (await this.#ports.openCache()).put(ENTRY_URL, response);
  }
}
