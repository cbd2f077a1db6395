// Checks every request before its handler: who sends it, whether that token may use this operation at all, and whether
// it has sent too many requests. guarded-client.ts checks the rights to single keys. Each admitted request gets its
// part of the memory budget here (../memory/).
//
// For a root token, the gate awaits nothing, because most requests have one.

import { type Parsed, type Problem, problem } from "../../common/http/problem.ts";
import { hasScope, type Principal, ROOT, type RouteScope } from "../../settings/principal.ts";
import { FORBIDDEN } from "../audit/audit.ts";
import { type Authenticator, type Visitor, WELCOME } from "../auth/authenticator.ts";
import { isFromInside } from "../auth/binding-callers.ts";
import { guardedClient } from "../auth/guarded-client.ts";
import { isSignedUrl, type VerifySignedUrl } from "../auth/signed-urls.ts";
import type { TokenLimits, Verdict } from "../auth/token-limits.ts";
import { KEY_PATH } from "../http/key.ts";
import { budgetedClient } from "../memory/budgeted-client.ts";
import { RequestMemory } from "../memory/request-memory.ts";
import { releasing } from "../memory/streams.ts";
import { tracedClient } from "../shards/shard-client.ts";
import type { Shared, WaitUntil } from "../v1/kv/kv-context.ts";
import { endingRefusedFill } from "../v1/kv/refused-fill.ts";
import { bearerChallenge, methodNotAllowed, problemReply } from "./replies.ts";
import type { EdgeDeps, Method, Route, RouteOperation } from "./route.ts";
import { replyAfterBody } from "./unread-body.ts";

export interface GateDeps {
  readonly authenticate: Authenticator;
  /** Verifies signed URLs. Absent: the deployment has no signing key, so it accepts no signed URLs. */
  readonly signedUrls?: VerifySignedUrl | undefined;
  readonly limits: TokenLimits;
  /** What handlers get for a request with a root token. */
  readonly edge: Shared<EdgeDeps>;
}

/** Counts a refused request, and returns its reply. */
type Deny = (reply: Response) => Response;

export type Gate = (route: Route, request: Request, waitUntil: WaitUntil) => Response | Promise<Response>;

export function createGate({ authenticate, signedUrls, limits, edge }: GateDeps): Gate {
  const edges = new EdgesOfPrincipals(edge);
  const { telemetry } = edge;

  const serveObserved = (operation: RouteOperation, deps: Shared<EdgeDeps>, request: Request, waitUntil: WaitUntil) =>
    telemetry.observe(operation.id, request, (note, trace) => {
      const memory = new RequestMemory(deps, deps.principal.id);
      const traced = trace === undefined ? deps.client : tracedClient(deps.client, trace.traceparent);
      const own = { ...deps, memory, client: budgetedClient(traced, memory) };
      return releasing(memory, () => operation.handle(own, request, waitUntil, note));
    });

  const admit = (route: Route, known: Parsed<Visitor>, request: Request, waitUntil: WaitUntil, deny: Deny) => {
    if (!known.ok) return deny(unauthorizedReply(known.problem, request));
    const { principal, token } = known.value;
    const operation = route.methods[request.method as Method];
    if (operation === undefined) {
      return deny(methodNotAllowed(request.method, Object.keys(route.methods).join(", ")));
    }
    if (!hasScope(principal, operation.scope)) {
      return auditRefusal(edge, principal, route, operation, request).then(() => deny(scopeReply(operation.scope)));
    }
    if (token === undefined) return serveObserved(operation, edges.of(principal, operation), request, waitUntil);
    const serve = (verdict: Verdict) => {
      const deps = edges.of(principal, operation);
      if (verdict === undefined) return serveObserved(operation, deps, request, waitUntil);
      const denied = deny(problemReply(verdict.problem, verdict.headers));
      const isFill = route.path === KEY_PATH && request.headers.has("Halo-Fill-Token");
      return isFill ? endingRefusedFill(deps.client, request, waitUntil, denied) : denied;
    };
    const verdict = limits.take(token);
    return verdict instanceof Promise ? verdict.then(serve) : serve(verdict);
  };

  const denier = (): Deny => {
    const startedMs = telemetry.now();
    return (reply) => telemetry.denied(reply, startedMs);
  };

  return (route, request, waitUntil) => {
    const authorization = request.headers.get("Authorization");
    if (authorization === null && signedUrls !== undefined && route.path === KEY_PATH && isSignedUrl(request.url)) {
      const deny = denier();
      return signedUrls(request).then(async (visit) => {
        if (!visit.ok) return deny(problemReply(visit.problem));
        const { principal, request: signed } = visit.value;
        const reply = admit(route, { ok: true, value: { principal } }, signed, waitUntil, deny);
        return sandboxed(await replyAfterBody(edge.timers, signed, reply));
      });
    }
    const known = isFromInside(request) ? WELCOME : authenticate(authorization);
    if (known === WELCOME) {
      const operation = route.methods[request.method as Method];
      if (operation !== undefined) return serveObserved(operation, edge, request, waitUntil);
    }
    const deny = denier();
    return known instanceof Promise
      ? known.then((visitor) => admit(route, visitor, request, waitUntil, deny))
      : admit(route, known, request, waitUntil, deny);
  };
}

/**
 * Creates the dependencies that handlers get, with the rights of the request's token. Keeps them for each principal, as
 * long as this isolate knows the token.
 */
class EdgesOfPrincipals {
  readonly #root: Shared<EdgeDeps>;
  readonly #others = new WeakMap<Principal, Record<"data" | "purge" | "admin", Shared<EdgeDeps>>>();

  constructor(root: Shared<EdgeDeps>) {
    this.#root = root;
  }

  of(principal: Principal, { scope }: RouteOperation): Shared<EdgeDeps> {
    if (principal === ROOT) return this.#root;
    let edges = this.#others.get(principal);
    if (edges === undefined) {
      const { client } = this.#root;
      edges = {
        data: { ...this.#root, principal, client: guardedClient(client, principal) },
        purge: { ...this.#root, principal, client: guardedClient(client, principal, "purge") },
        // Administrators act on the whole cluster, so no rights to keys apply.
        admin: { ...this.#root, principal },
      };
      this.#others.set(principal, edges);
    }
    return edges[scope === "admin" || scope === "purge" ? scope : "data"];
  }
}

/**
 * Returns the reply to a request without a valid token. If the request had a token, the challenge says that it is
 * invalid. Otherwise, the challenge only names the scheme (RFC 6750 section 3.1).
 */
function unauthorizedReply(found: Problem, request: Request): Response {
  const hasToken = found.slug === "unauthorized" && request.headers.has("Authorization");
  return problemReply(found, hasToken ? { "WWW-Authenticate": bearerChallenge('error="invalid_token"') } : {});
}

/** Records a purge or an administrative call whose token lacks the scope. The body is not read. */
async function auditRefusal(
  { audit }: Pick<EdgeDeps, "audit">,
  principal: Principal,
  { path }: Route,
  { id, scope, auditAction }: RouteOperation,
  request: Request,
): Promise<void> {
  const action = auditAction?.(request) ?? (path.startsWith("/admin/") ? id : undefined);
  if (action !== undefined) await audit(principal, action, path, { method: request.method, scope }, FORBIDDEN);
}

function scopeReply(wanted: RouteScope): Response {
  const scopes = typeof wanted === "string" ? wanted : wanted.join(" or ");
  return problemReply(problem("forbidden", `the token lacks the scope ${scopes}`), {
    "WWW-Authenticate": bearerChallenge('error="insufficient_scope"'),
  });
}

/**
 * Restricts what the reply to a signed URL can do. Such a URL can be opened as a page, at the origin of the console and
 * with content that any writer chose. So the page gets an opaque origin, runs no scripts and sends no referrer. Shared
 * caches must not keep it, because they would serve it after the URL has expired.
 */
function sandboxed(reply: Response): Response {
  const headers = new Headers(reply.headers);
  headers.set("Content-Security-Policy", "sandbox; default-src 'none'");
  headers.set("Referrer-Policy", "no-referrer");
  const cacheControl = headers.get("Cache-Control");
  if (cacheControl !== null && !/\b(?:private|no-store)\b/.test(cacheControl)) {
    headers.set("Cache-Control", `private, ${cacheControl}`);
  }
  return new Response(reply.body, { status: reply.status, headers });
}
