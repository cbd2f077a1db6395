// A request to each route, with the permissions that docs/operate/tokens.md requires for it.

import type { Scope } from "../../../../settings/principal.ts";
import type { OPERATIONS } from "../../../../worker/v1/schemas/operations.ts";
import type { SeededRandom } from "../../../support/random.ts";

export interface AccessRequest {
  readonly line: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** Each item is needed. Of an inner list, one scope is enough. */
  readonly scopes: readonly (Scope | readonly Scope[])[];
  /** The keys, prefixes or names that the token must cover. An empty one stands for the whole namespace. */
  readonly covers?: readonly string[];
}

const OBSERVE = ["observe", "admin"] as const;
const VIEWS = [
  "cluster",
  "slots",
  "namespaces",
  "homes",
  "regions",
  "standbys",
  "hot-keys",
  "events",
  "topology",
  "slow-log",
];
const CHANGES = [
  "import",
  "background",
  "topology",
  "probe",
  "shards/0/transfer",
  "shards/0/repair",
  "shards/0/replicas/0/replace",
];

/** `other`: a second key, which is only read or purged. `value`: what a write stores. */
export function drawAccessRequest(random: SeededRandom, key: string, other: string, value: string): AccessRequest {
  const kinds = [
    keyRequests(key, value),
    operationRequests(random, key, other, value),
    weakReads(random, key),
    lockRequests(key),
    rangeRequests(random, key, other),
    clusterRequests(key),
  ];
  return random.pick(random.pick(kinds));
}

function keyRequests(key: string, body: string): AccessRequest[] {
  const path = encodeURIComponent(key);
  const previous = { headers: { "Halo-Return": "previous" }, scopes: ["read", "write"] } as const;
  const requests: AccessRequest[] = [
    { line: `GET /v1/kv/${path}`, scopes: ["read"] },
    { line: `GET /v1/kv/${path}`, headers: { "Halo-Fill": "lease=100" }, scopes: ["read", "write"] },
    { line: `HEAD /v1/kv/${path}`, scopes: ["read"] },
    { line: `PUT /v1/kv/${path}`, body, scopes: ["write"] },
    { line: `PUT /v1/kv/${path}`, body, ...previous },
    { line: `DELETE /v1/kv/${path}`, scopes: ["write"] },
    { line: `DELETE /v1/kv/${path}`, ...previous },
    { line: `DELETE /v1/fills/${path}`, headers: { "Halo-Fill-Token": "1" }, scopes: ["write"] },
    { line: `POST /v1/touch/${path}`, scopes: ["write"] },
    { line: `POST /v1/append/${path}`, body, scopes: ["write"] },
    { line: `POST /v1/counters/${path}`, body: {}, scopes: ["write"] },
  ];
  return requests.map((request) => ({ ...request, covers: [key] }));
}

function weakReads(random: SeededRandom, key: string): AccessRequest[] {
  const path = `/v1/kv/${encodeURIComponent(key)}`;
  const headers = { "Halo-Consistency": random.pick(["eventual", "bounded=60000"]) };
  const read = { headers, scopes: ["read"], covers: [key] } as const;
  return [
    { ...read, line: `GET ${path}` },
    { ...read, line: `HEAD ${path}` },
    { ...read, line: `GET ${path}`, headers: { ...headers, "Halo-Fill": "lease=100" }, scopes: ["read", "write"] },
    { ...read, line: "POST /v1/batch", body: { operations: [{ op: "get", key }] } },
  ];
}

function operationRequests(random: SeededRandom, key: string, other: string, json: string): AccessRequest[] {
  const returnPrevious = random.chance(0.5);
  const table: Record<keyof typeof OPERATIONS | "get", object> = {
    get: {},
    set: { value: { json }, returnPrevious },
    delete: { returnPrevious },
    touch: {},
    increment: {},
    append: { value: { json } },
  };
  const [op, fields] = random.pick(Object.entries(table));
  const operations = [{ op, key, ...fields }];
  const scopes: Scope[] =
    op === "get" ? ["read"] : returnPrevious && "returnPrevious" in fields ? ["read", "write"] : ["write"];
  const branch = random.pick(["then", "else"]);
  const line = "POST /v1/transactions";
  const withOther = { line, scopes: [...scopes, "read"], covers: [key, other] } as const;
  return [
    { line: "POST /v1/batch", body: { operations }, scopes, covers: [key] },
    { line, body: { [branch]: operations }, scopes, covers: [key] },
    { ...withOther, body: { [branch]: random.shuffled([...operations, { op: "get", key: other }]) } },
    { ...withOther, body: { compare: [{ key: other, ifAbsent: true }], [branch]: operations } },
  ];
}

function lockRequests(name: string): AccessRequest[] {
  const path = encodeURIComponent(name);
  const requests: AccessRequest[] = [
    { line: `GET /v1/locks/${path}`, scopes: ["read"] },
    { line: `POST /v1/locks/${path}`, body: { ttlMs: 1_000 }, scopes: ["write"] },
    { line: `PUT /v1/locks/${path}`, body: { ttlMs: 1_000, token: 1 }, scopes: ["write"] },
    { line: `DELETE /v1/locks/${path}`, headers: { "Halo-Lock-Token": "1" }, scopes: ["write"] },
    { line: `POST /v1/limits/${path}`, body: { limit: 1, windowMs: 60_000 }, scopes: ["write"] },
  ];
  return requests.map((request) => ({ ...request, covers: [name] }));
}

function rangeRequests(random: SeededRandom, key: string, other: string): AccessRequest[] {
  const prefix = key.slice(0, random.pick([1, 2, 20]));
  const purge = (body: object, ...covers: string[]): AccessRequest => {
    return { line: "POST /v1/purge", body: { soft: random.chance(0.3), ...body }, scopes: ["purge"], covers };
  };
  return [
    ...["scan", "count"].flatMap((route): AccessRequest[] => [
      { line: `GET /v1/${route}?${new URLSearchParams({ prefix })}`, scopes: ["read"], covers: [prefix] },
      { line: `GET /v1/${route}`, scopes: ["read"], covers: [""] },
    ]),
    purge({ keys: [key, other] }, key, other),
    purge({ prefixes: [prefix, other] }, prefix, other),
    purge({ tags: [key] }, ""),
    purge({ all: true }, ""),
    { ...purge({ locksAndLimits: true, soft: false }, ""), scopes: ["purge", "admin"] },
  ];
}

/** An unknown parameter stops most of them after their authorization, so that they change nothing. */
function clusterRequests(key: string): AccessRequest[] {
  const all = (start: string, ends: readonly string[], ...scopes: AccessRequest["scopes"]) =>
    ends.map((end) => ({ line: `${start}${end}?unknown=1`, scopes }));
  return [
    ...all("GET /admin/v1/", VIEWS, OBSERVE),
    ...all("POST /admin/v1/", ["check", "verify"], OBSERVE),
    ...all("GET /admin/v1/", ["export", "settings"], "admin"),
    ...all("POST /admin/v1/", CHANGES, "admin"),
    ...all("GET /", ["metrics", "v1/status"], OBSERVE),
    { line: "GET /v1/whoami", scopes: [] },
    { line: `GET /admin/v1/keys/${encodeURIComponent(key)}?value=true`, scopes: [OBSERVE, ["read", "admin"]] },
  ];
}
