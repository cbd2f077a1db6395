// Keeps an object from running on data that this release cannot interpret. The object then refuses every call instead of
// restarting, because the next instance would find the same data.

import { FORMAT_ADVICE, formatReason, UnsupportedFormatError } from "../../common/format.ts";
import { log } from "../../common/telemetry/log.ts";
import { openFormat } from "./stored-format.ts";

export class FormatGate<Content> {
  readonly #ctx: DurableObjectState;
  readonly #start: (format: number) => Content;
  #content: Content | undefined;
  #closedBy: UnsupportedFormatError | undefined;

  /**
   * `start` creates everything that uses the storage. It runs after `openFormat`. If it throws, the next call runs it
   * again.
   */
  constructor(ctx: DurableObjectState, start: (format: number) => Content) {
    this.#ctx = ctx;
    this.#start = start;
  }

  /** The content, if it has been created. */
  get started(): Content | undefined {
    return this.#content;
  }

  /** Returns the content. Throws UnsupportedFormatError if the gate is closed. */
  enter(): Content {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    try {
      this.#content ??= this.#start(openFormat(this.#ctx.storage));
      return this.#content;
    } catch (error) {
      throw error instanceof UnsupportedFormatError ? this.close(error) : error;
    }
  }

  /** Refuses all later calls to this instance. Returns the error that they get. */
  close(cause: UnsupportedFormatError): UnsupportedFormatError {
    if (this.#closedBy !== undefined) return this.#closedBy;
    const reason = formatReason(cause);
    log.error("unsupported_format", { object: this.#ctx.id.name, reason, advice: FORMAT_ADVICE });
    this.#closedBy = new UnsupportedFormatError(reason);
    return this.#closedBy;
  }
}
