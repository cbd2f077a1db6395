// Plain requests to the HTTP API, without the client. It runs in Node and in workerd.

import type { Fetch } from "../../client/wire/transport.ts";

export interface Init {
  readonly headers?: Record<string, string>;
  readonly body?: RequestInit["body"];
  readonly json?: unknown;
}

/** The result of one operation of a batch. */
export interface Result {
  readonly status: number;
  readonly version?: number;
  readonly value?: { readonly text?: string; readonly base64?: string } | string;
  readonly problem?: string;
}

export function httpApi({ url, token }: { readonly url: string; readonly token: string }, send: Fetch) {
  function call(method: string, path: string, { headers = {}, body, json }: Init = {}): Promise<Response> {
    return send(`${url}${path}`, {
      method,
      headers: { Authorization: `Bearer ${token}`, ...headers },
      body: json === undefined ? (body ?? null) : JSON.stringify(json),
    });
  }

  async function batch(operations: readonly object[], headers: Record<string, string> = {}): Promise<Result[]> {
    const reply = await call("POST", "/v1/batch", { json: { operations }, headers });
    return (await jsonOf<{ results: Result[] }>(reply)).results;
  }

  /** Stores texts under their keys, in one batch. `rest`: further fields of each operation. */
  async function fill(entries: Record<string, string>, rest: object = {}): Promise<void> {
    const operations = Object.entries(entries).map(([key, text]) => ({ op: "set", key, value: { text }, ...rest }));
    const failed = (await batch(operations)).find(({ problem }) => problem !== undefined);
    if (failed !== undefined) throw new Error(`a set failed: ${JSON.stringify(failed)}`);
  }

  /** Returns the text of a key, or the status if the read fails. */
  async function read(key: string, headers: Record<string, string> = {}): Promise<string | number> {
    const response = await call("GET", `/v1/kv/${key}`, { headers });
    const text = await response.text();
    return response.ok ? text : response.status;
  }

  return { call, batch, fill, read };
}

/** Returns the JSON of a reply. Throws unless the reply has this status. */
export async function jsonOf<T = Record<string, unknown>>(response: Response, status = 200): Promise<T> {
  const text = await response.text();
  if (response.status !== status) throw new Error(`expected ${status}, got ${response.status}: ${text}`);
  return JSON.parse(text) as T;
}

export function ignore(response: Response): Promise<void> {
  return response.body?.cancel() ?? Promise.resolve();
}
