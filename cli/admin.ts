// The administrative API for the commands. It uses the client's core, so it has the same retries, timeouts and errors.

import type * as z from "zod/mini";
import type { Call, CallOptions, Core } from "../client/requests/core.ts";
import { HaloConflictError, HaloServerError } from "../client/wire/errors.ts";
import { jsonBody, parseBody } from "../client/wire/json.ts";
import type { ByteStream } from "../client/wire/transport.ts";
import { validate } from "../common/validate.ts";
import type { TopologyChange } from "../routing/topology/topology-change.ts";
import { type ClusterView, clusterViewSchema } from "../worker/admin/admin-schemas.ts";
import { changeReplySchema, topologyReplySchema } from "../worker/admin/topology-schemas.ts";

export type ChangeReply = z.infer<typeof changeReplySchema>;
export type TopologyReply = z.infer<typeof topologyReplySchema>;

/** A change as the API accepts it. */
export type ChangeRequest = Exclude<TopologyChange, { kind: "set_replicas" }>;

/**
 * The most attempts at a change for which the caller gave no epoch. An attempt fails if slots finish moving at the same
 * time, because that raises the topology's epoch.
 */
const EPOCH_ATTEMPTS_MAX = 8;
/**
 * How much longer than other requests a change may take. It takes two seconds longer while a region is down, and longer
 * still if a group gets a new member.
 */
const CHANGE_WAIT_MS = 24_000;

export class Admin {
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Throws `HaloServerError` if the reply does not match `schema`. */
  async read<S extends z.ZodMiniType>(path: string, schema: S, options: CallOptions = {}): Promise<z.infer<S>> {
    return checked(schema, path, await this.#json({ method: "GET", path, kind: "read" }, options));
  }

  async post<S extends z.ZodMiniType>(
    path: string,
    body: unknown,
    schema: S,
    { waitMs = CHANGE_WAIT_MS, ...options }: CallOptions & { readonly waitMs?: number } = {},
  ): Promise<z.infer<S>> {
    const call: Call = { method: "POST", path, ...jsonBody(body), kind: "plain", waitMs };
    return checked(schema, path, await this.#json(call, options));
  }

  /** Returns the reply's body as a stream. */
  async stream(call: Pick<Call, "method" | "path" | "headers" | "body">, options: CallOptions): Promise<ByteStream> {
    const kind = call.method === "GET" ? "read" : "plain";
    const { body } = await this.#core.send({ ...call, kind, isStreamed: true }, options);
    if (body instanceof ReadableStream) return body;
    throw malformed(call.path, "expected a body");
  }

  cluster(options?: CallOptions): Promise<ClusterView> {
    return this.read("/admin/v1/cluster", clusterViewSchema, options);
  }

  topology(options?: CallOptions): Promise<TopologyReply> {
    return this.read("/admin/v1/topology", topologyReplySchema, options);
  }

  /**
   * Plans a change, or makes it. With `epoch`, the change fails if the topology no longer has that epoch. Without it,
   * the change applies to the current topology.
   */
  async change(
    change: ChangeRequest,
    { epoch, isDryRun, signal }: { epoch?: number | undefined; isDryRun: boolean; signal: AbortSignal },
  ): Promise<ChangeReply> {
    const path = `/admin/v1/topology${isDryRun ? "?dry_run=true" : ""}`;
    for (let attempt = 1; ; attempt++) {
      const current = epoch ?? (await this.topology({ signal })).topology.epoch;
      try {
        return await this.post(path, { ...change, epoch: current }, changeReplySchema, { signal });
      } catch (error) {
        // Retries an epoch conflict, because a slot move may have finished between the two requests and raised the
        // epoch.
        const isOutdated = error instanceof HaloConflictError && error.slug === "epoch-conflict";
        if (!isOutdated || epoch !== undefined || attempt === EPOCH_ATTEMPTS_MAX) throw error;
      }
    }
  }

  async #json(call: Call, options: CallOptions): Promise<unknown> {
    const { body } = await this.#core.send(call, options);
    return parseBody<unknown>(body);
  }
}

export function checked<S extends z.ZodMiniType>(schema: S, what: string, found: unknown): z.infer<S> {
  const read = validate(schema, found);
  if (read.success) return read.data;
  const [issue] = read.error.issues;
  throw malformed(what, `${issue?.path.map(String).join(".")}: ${issue?.message}`);
}

function malformed(what: string, problem: string): HaloServerError {
  const detail = `unexpected response from ${what}: ${problem}`;
  return new HaloServerError({ slug: "malformed-reply", status: 0, detail });
}
