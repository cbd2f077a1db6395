// The edge's application on a scripted cluster, with helpers for its replies.

import type { ExecutionContext } from "hono";
import { expect } from "vitest";
import { MemoryBudget } from "../../../common/memory-budget.ts";
import { detailsOf } from "../../../common/telemetry/error-details.ts";
import { readSettings } from "../../../settings/read.ts";
import { createConsole } from "../../../worker/admin/console/serve-console.ts";
import type { AuditEvent } from "../../../worker/auth/audit.ts";
import { cachingProxy } from "../../../worker/proxy/middleware.ts";
import { createHttpApp } from "../../../worker/public-app.ts";
import { edgeConfigOf } from "../../../worker/router/config.ts";
import { createServices, type ServiceDeps } from "../../../worker/services.ts";
import { undocumentedIn } from "./documented-headers.ts";
import { createWorld } from "./fake-world.ts";

export const TOKEN = "a-token-of-the-test";
const VARIABLES = {
  HALO_CLUSTER: "test",
  HALO_SHARDS: "1",
  HALO_REPLICAS: "3",
  HALO_PLACEMENT: "spread",
  HALO_TOKEN: TOKEN,
};

const APP = createHttpApp({ proxy: cachingProxy });
const CONTEXT: ExecutionContext = { waitUntil() {}, passThroughOnException() {}, props: {} };

const PIECE = new Uint8Array(65_536);

export type Body = string | Uint8Array | ReadableStream<Uint8Array>;

export function setUp(
  variables: Record<string, string> = {},
  deps: Pick<Partial<ServiceDeps>, "readHealth" | "telemetry" | "nearCache"> & {
    consoleFiles?: string;
  } = {},
) {
  const world = createWorld();
  const read = readSettings({ ...VARIABLES, ...variables });
  if (!read.ok) throw new Error(read.problems.join("; "));
  const internalErrors: string[] = [];
  const audited: Omit<AuditEvent, "atMs">[] = [];
  const budget = new MemoryBudget(world.now);
  const services = createServices({
    ...world,
    budget,
    ...deps,
    port: world.port,
    config: edgeConfigOf(read.settings),
    onAudit: ({ atMs: _, ...event }) => audited.push(event),
    onInternalError: (error) => String(internalErrors.push(detailsOf(error).error)),
  });
  const hono = deps.consoleFiles === undefined ? APP : createHttpApp({ console: createConsole(deps.consoleFiles) });
  const app = {
    routes: hono.routes,
    fetch: (request: Request, _env?: unknown, context = CONTEXT) => hono.fetch(request, services, context),
    request: (input: string | Request, init?: RequestInit, _env?: unknown, context = CONTEXT) =>
      hono.request(input, init, services, context),
  };
  const call = async (method: string, path: string, headers: Record<string, string> = {}, body?: Body) => {
    const response = await app.request(path, {
      method,
      headers: { Authorization: `Bearer ${TOKEN}`, ...headers },
      ...(body === undefined ? {} : { body, duplex: "half" }),
    } as RequestInit);
    expect(undocumentedIn(method, path, response), `${method} ${path}: ${response.status}`).toEqual([]);
    return response;
  };
  return { ...world, app, services, budget, call, internalErrors, audited };
}

/** A body without a length that never ends, and a count of the bytes that were read. */
export function endlessBody() {
  const taken = { bytes: 0 };
  const stream = new ReadableStream({
    type: "bytes",
    pull(controller) {
      taken.bytes += PIECE.byteLength;
      controller.enqueue(PIECE.slice());
    },
  });
  return { stream, taken };
}

/** The problem in the reply. Fails if the reply is no problem. */
export async function problemOf(response: Response): Promise<{ type: string; status: number; detail: string }> {
  expect(response.headers.get("Content-Type")).toBe("application/problem+json");
  expect(response.headers.get("Cache-Control")).toBe("no-store");
  const body = (await response.json()) as { type: string; status: number; detail: string };
  expect(body.status).toBe(response.status);
  return body;
}
