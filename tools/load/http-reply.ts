// A complete reply of an HTTP server.

import type { IncomingHttpHeaders } from "node:http";

export class HttpReply {
  readonly kind = "reply";
  readonly status: number;
  readonly body: Buffer;
  readonly #headers: IncomingHttpHeaders;

  /** `headers`: the headers by lower-case name. */
  constructor(status: number, headers: IncomingHttpHeaders, body: Buffer) {
    this.status = status;
    this.#headers = headers;
    this.body = body;
  }

  /**
   * Returns the value of a header, or undefined if the reply lacks it. `name` is case-insensitive. The values of a
   * repeated header are joined by ", ".
   */
  header(name: string): string | undefined {
    const value = this.#headers[name.toLowerCase()];
    return typeof value === "object" ? value.join(", ") : value;
  }

  text(): string {
    return this.body.toString("utf8");
  }
}
