// Pure. Messages with which placement searches and POST /admin/v1/probe measure the platform. A probe opens no replica
// and leaves no data.

import type { Region } from "../../routing/regions/region.ts";

export interface ProbeTarget {
  /** Name of the Durable Object. */
  readonly name: string;
  readonly region: Region;
  /** The replica number, by which a local cluster finds the object's process. */
  readonly replica: number;
}

/** Returns the name of a scratch object. It answers only probes, so it never has a user's data. */
export function scratchName(cluster: string, id: string): string {
  return `halo:${cluster}:probe:${id}`;
}

export function isScratchName(name: string | undefined): boolean {
  return /^halo:[^:]+:probe:[^:]+$/.test(name ?? "");
}

/** What the object does before it replies. An empty request only asks for a reply. */
export interface ProbeRequest {
  /** Waits until the object has looked up its data centre. Otherwise it does so in the background. */
  readonly locates?: true;
  /** Writes a row, deletes it, and waits until that is durable. */
  readonly writes?: true;
  /** Waits for a timer. */
  readonly waitMs?: number;
  /** Computes this many random numbers after setting the timer, so that the timer is late. */
  readonly spins?: number;
  /** Calls the first of these objects, which calls the second, and so on. */
  readonly path?: readonly ProbeTarget[];
  /** Opens this many calls to `target` together. Each waits there for `waitMs`. */
  readonly opens?: { readonly target: ProbeTarget; readonly calls: number; readonly waitMs: number };
}

/** The times are milliseconds since the Unix epoch, on the object's clock. */
export interface ProbeReply {
  readonly startedMs: number;
  readonly endedMs: number;
  /** Code of the object's data centre. Absent: not known yet. */
  readonly colo?: string | undefined;
  /** Random id of the object's isolate. Present if the request has `locates`. */
  readonly isolate?: string | undefined;
  /** The replies to the calls of `opens`. Absent: the object has opened none. */
  readonly opened?: readonly ProbeReply[] | undefined;
}
