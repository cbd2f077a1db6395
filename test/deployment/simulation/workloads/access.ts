// Tokens with drawn permissions call drawn routes, while deployments replace the tokens. A request is served exactly
// if the deployed tokens allow it, and one that is refused stores nothing.

import { createHash } from "node:crypto";
import { RESPONSE_PREFIX } from "../../../../common/http/response-keys.ts";
import { DEFAULT_NAMESPACE } from "../../../../common/keys/keyspace.ts";
import type { TokenEntry } from "../../../../settings/access.ts";
import { SCOPES, type Scope } from "../../../../settings/principal.ts";
import type { Variables } from "../../../support/platform/deployment.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Space } from "../call.ts";
import { drawOptions } from "../draw.ts";
import { deployEitherWay } from "../faults/operations.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type AccessRequest, drawAccessRequest } from "./access-requests.ts";
import { type HttpCall, httpCall } from "./http-call.ts";
import type { Workload } from "./workload.ts";

const KEYS = ["a/1", "a/2", "a/b/3", "b/a/1", `${RESPONSE_PREFIX}1`];
/** A token with prefixes that names no namespace reaches only the first, unless that has `"evict": false`. */
const NAMESPACES = [DEFAULT_NAMESPACE, "access", "access.kept", "kv.access", "anon.access"];
const SCOPED = Array.from({ length: 10 }, (_, at) => `halo_t${at >> 1}_${`${at}`.repeat(32)}`);
const PREVIOUS_ROOTS = ["previous-root-token-0", "previous-root-token-1"];

type Permissions = Omit<TokenEntry, "id" | "sha256">;
/** The permissions of each valid token. */
type Tokens = ReadonlyMap<string, Permissions>;
type Verdict = "served" | "unauthorized" | "forbidden" | "limited";

interface Attempt {
  readonly token: string;
  readonly request: AccessRequest;
  readonly namespace: string;
  /** Undefined: the request names none. */
  readonly home: Space["home"] | undefined;
  readonly startMs: number;
}

const idOf = (token: string) => token.split("_")[1];

export const access = (world: World, random: SeededRandom): Workload => new Access(world, random);

class Access implements Workload {
  readonly #world: World;
  readonly #attempts: Attempt[] = [];
  /** The values of the refused requests, and the replies that may show them. */
  readonly #refused: string[] = [];
  readonly #replies: HttpCall[] = [];
  readonly #isDefaultClosed: boolean;
  #tokens: Tokens;
  #rotationsLeft: number;
  #serial = 0;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#rotationsLeft = random.below(3);
    this.#tokens = drawTokens(world, random);
    world.addSpace("access.kept", { evict: false });
    this.#isDefaultClosed = random.chance(0.25);
    if (this.#isDefaultClosed) world.addSpace(DEFAULT_NAMESPACE, { evict: false });
    world.deployment.setVariables(variablesOf(this.#tokens));
  }

  async step(visit: Visit): Promise<void> {
    const [world, tokens, { random }] = [this.#world, this.#tokens, visit];
    if (random.chance(0.02) && this.#rotationsLeft-- > 0) return this.#rotate(random);
    const token = random.pick([...SCOPED, ...PREVIOUS_ROOTS, ...tokens.keys()]);
    const value = `<${this.#serial++}>`;
    const [key, other] = random.shuffled(KEYS) as [string, string];
    const request = drawAccessRequest(random, key, other, value);
    const namespace = random.pick(
      random.chance(0.6) ? (tokens.get(token)?.namespaces ?? [DEFAULT_NAMESPACE]) : NAMESPACES,
    );
    if (namespace === DEFAULT_NAMESPACE && mayPurgeOtherKeys(request)) return;
    const home = random.chance(0.85) ? random.pick(world.homes) : undefined;
    const space = { namespace, home: home ?? world.homes[0] };
    const sent = { ...request, space, body: JSON.stringify(request.body) };
    // The root token puts the answer into the near cache first.
    if (request.headers?.["Halo-Consistency"]) await httpCall(world, visit, sent);
    const attempt = { token, request, namespace, home, startMs: world.nowMs };
    this.#attempts.push(attempt);
    const call = await httpCall(world, visit, {
      ...sent,
      headers: { ...request.headers, Authorization: `Bearer ${token}`, "Halo-Home": home },
    });
    const verdict = verdictOf(call);
    if (verdict === undefined || tokens !== this.#tokens) return;
    if (verdict !== "served") this.#refused.push(value);
    this.#replies.push(call);
    world.count(`access ${verdict}`);
    if (this.#verdicts(tokens.get(token), attempt).includes(verdict)) return;
    const kind = `request is wrongly ${verdict}`;
    world.violation("safety", kind, JSON.stringify([attempt, tokens.get(token), call.value]), { call });
  }

  async audit(visit: Visit): Promise<void> {
    const space = { namespace: visit.random.pick(NAMESPACES), home: visit.random.pick(this.#world.homes) };
    const body = JSON.stringify({ operations: KEYS.map((key) => ({ op: "get", key })) });
    this.#replies.push(await httpCall(this.#world, visit, { space, line: "POST /v1/batch", body }));
  }

  judge(): void {
    for (const call of this.#replies) {
      const value = this.#refused.find((refused) => call.value?.text.includes(refused));
      if (value !== undefined) this.#world.violation("safety", "refused request has written", value, { call });
    }
  }

  /** The verdicts that are right for a request that ends now. */
  #verdicts(permissions: Permissions | undefined, attempt: Attempt): Verdict[] {
    const { nowMs, skewMs } = this.#world;
    const expiresMs = Date.parse(permissions?.expiresAt ?? "9999");
    if (permissions === undefined || expiresMs < attempt.startMs - 1) return ["unauthorized"];
    const isRecent = (other: Attempt) =>
      other !== attempt && idOf(other.token) === idOf(attempt.token) && other.startMs > attempt.startMs - 3_000;
    const verdicts: Verdict[] = [allows(permissions, attempt, this.#isDefaultClosed) ? "served" : "forbidden"];
    if (expiresMs <= nowMs + skewMs) verdicts.push("unauthorized");
    if (permissions.ratePerSecond !== undefined && this.#attempts.some(isRecent)) verdicts.push("limited");
    return verdicts;
  }

  #rotate(random: SeededRandom): void {
    const world = this.#world;
    const keepsIsolates = random.chance(0.4);
    this.#tokens = drawTokens(world, random);
    world.note("operator", `replaces the tokens${keepsIsolates ? ", and the isolates survive" : ""}`);
    deployEitherWay(world, variablesOf(this.#tokens), { keepsIsolates });
    world.disturb({ kind: keepsIsolates ? "kept_isolates" : "deploy", machines: "all", effect: "outage" }, 0);
  }
}

/** Whether a purge may match more than KEYS. The workload `registers` may have its values in the default namespace. */
function mayPurgeOtherKeys({ body }: AccessRequest): boolean {
  const { all, prefixes = [] }: { all?: true; prefixes?: string[] } = Object(body);
  return all === true || prefixes.some((prefix) => !KEYS.includes(prefix));
}

function drawTokens({ homes, nowMs }: World, random: SeededRandom): Tokens {
  const draw = (): Permissions => {
    const cluster = random.pick<Scope[]>([[], [], [], [], ["observe"], ["admin"]]);
    const data = random.shuffled(SCOPES.filter((scope) => scope !== "observe" && scope !== "admin"));
    const table = {
      homes: [[random.pick(homes)]],
      namespaces: [random.shuffled(NAMESPACES).slice(0, 1 + random.below(2))],
      prefixes: [["a/"], ["a/b/", "b/"], ["halo:", "a"]],
      expiresAt: [30_000, 3_600_000, 1e10].map((ms) => new Date(nowMs + ms).toISOString()),
      ratePerSecond: [1, 100],
    };
    const { expiresAt, ratePerSecond, ...limits } = drawOptions<Omit<Permissions, "scopes">>(random, table, 0.45);
    return {
      scopes: [...cluster, ...data.slice(random.pick([0, 1, 1, 2, 3]))],
      expiresAt,
      ratePerSecond,
      ...(cluster.length === 0 && limits),
    };
  };
  return new Map([
    ...SCOPED.filter(() => random.chance(0.9)).map((token): [string, Permissions] => [token, draw()]),
    ...random
      .shuffled(PREVIOUS_ROOTS)
      .slice(random.pick([1, 1, 2]))
      .map((token): [string, Permissions] => [token, { scopes: [...SCOPES] }]),
  ]);
}

function variablesOf(tokens: Tokens): Variables {
  const entries = SCOPED.filter((token) => tokens.has(token)).map((token) => {
    return { id: idOf(token), sha256: createHash("sha256").update(token).digest("hex"), ...tokens.get(token) };
  });
  return {
    HALO_TOKENS: JSON.stringify(entries),
    HALO_TOKEN_PREVIOUS: PREVIOUS_ROOTS.find((root) => tokens.has(root)) ?? "",
  };
}

function allows(
  { scopes, homes, namespaces, prefixes }: Permissions,
  { request, namespace, home }: Attempt,
  isDefaultClosed: boolean,
): boolean {
  const { covers = [] } = request;
  const writesResponse = request.scopes.includes("write") && covers[0]?.startsWith(RESPONSE_PREFIX);
  const hasNamespace =
    namespaces?.includes(namespace) ??
    (prefixes === undefined || (namespace === DEFAULT_NAMESPACE && !isDefaultClosed));
  return (
    request.scopes.every((needed) => [needed].flat().some((scope) => scopes.includes(scope))) &&
    (!writesResponse || scopes.includes("responses")) &&
    (homes === undefined || homes.some((allowed) => allowed === home)) &&
    covers.every((name) => hasNamespace && (prefixes ?? [""]).some((prefix) => name.startsWith(prefix)))
  );
}

/** Undefined: an outage may have stopped the request before its keys were checked. */
function verdictOf({ value }: HttpCall): Verdict | undefined {
  if (value === undefined || value.status >= 500) return undefined;
  const { status, text } = value;
  if (status === 401) return "unauthorized";
  // The reply to a HEAD request does not say why it has the status 429.
  if (status === 429) return text.includes("rate-limited") ? "limited" : undefined;
  return status === 403 || text.includes('"status":403') ? "forbidden" : "served";
}
