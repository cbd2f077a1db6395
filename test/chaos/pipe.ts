// One direction of a TCP connection through the fault-injecting proxy. Each action of the sender (open, send, end,
// reset) becomes a frame. Frames reach the receiver in order, and only while the route is open. So a cut also delays
// the news that a process has died, as a real network does.

import type { Socket } from "node:net";
import type { Route } from "./route.ts";

/**
 * The most bytes that the pipe holds for a silent receiver. After that, the sender has to wait, as with a TCP window.
 */
export const HELD_BYTES_MAX = 1024 * 1024;

export type Frame =
  | { readonly kind: "open" }
  | { readonly kind: "data"; readonly bytes: Buffer }
  | { readonly kind: "end" }
  | { readonly kind: "reset" };

export interface PipeEnds {
  /** Returns the socket that sends. The pipe pauses this socket while too much data waits for the receiver. */
  readonly source: () => Socket | undefined;
  readonly destination: () => Socket | undefined;
  /** Called when `open` or `reset` arrives. The pipe itself delivers the frames with data and the end. */
  readonly onArrival: (frame: "open" | "reset") => void;
}

export class Pipe {
  readonly #route: Route;
  readonly #ends: PipeEnds;
  readonly #frames: { readonly frame: Frame; readonly dueMs: number }[] = [];
  readonly #unwatch: () => void;
  #heldBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isDraining = false;

  constructor(route: Route, ends: PipeEnds) {
    this.#route = route;
    this.#ends = ends;
    this.#unwatch = route.onJoin(() => this.#pump());
  }

  send(frame: Frame): void {
    this.#frames.push({ frame, dueMs: performance.now() + this.#route.delayMs });
    if (frame.kind === "data") this.#heldBytes += frame.bytes.length;
    this.#pump();
    if (this.#heldBytes > HELD_BYTES_MAX) this.#ends.source()?.pause();
  }

  close(): void {
    this.#unwatch();
    clearTimeout(this.#timer);
    this.#frames.length = 0;
  }

  #pump(): void {
    clearTimeout(this.#timer);
    while (!this.#route.isCut && !this.#isDraining) {
      const [next] = this.#frames;
      if (next === undefined) return;
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#pump(), waitMs);
        return;
      }
      this.#frames.shift();
      this.#deliver(next.frame);
    }
  }

  #deliver(frame: Frame): void {
    switch (frame.kind) {
      case "open":
      case "reset":
        this.#ends.onArrival(frame.kind);
        return;
      case "end":
        this.#ends.destination()?.end();
        return;
      case "data":
        this.#write(frame.bytes);
    }
  }

  #write(bytes: Buffer): void {
    this.#heldBytes -= bytes.length;
    if (this.#heldBytes <= HELD_BYTES_MAX) this.#ends.source()?.resume();
    const destination = this.#ends.destination();
    if (destination === undefined || destination.destroyed || destination.write(bytes)) return;
    this.#isDraining = true;
    destination.once("drain", () => {
      this.#isDraining = false;
      this.#pump();
    });
  }
}
