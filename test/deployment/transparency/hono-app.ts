// Builds a Hono application from its description. Its page prints each input that it reads.

import { createHash } from "node:crypto";
import { type Context, Hono as Hono5, type MiddlewareHandler } from "hono";
import { Hono as Hono4 } from "hono-4";
import { SeededRandom } from "../../support/random.ts";
import { FIRST_DATE, FRESH_SECONDS } from "./origin.ts";

export const VARIABLES = ["user", "plan", "flags"] as const;
export type Variable = (typeof VARIABLES)[number];

export interface Bindings {
  readonly CF_VERSION_METADATA: { readonly id: string; readonly tag: string; readonly timestamp: string };
}
type Env = { Bindings: Bindings; Variables: Record<string, unknown> };
type Action = (c: Context<Env>) => unknown;

export interface Visitor {
  readonly country: string;
  readonly city: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The variables that the earlier middleware sets. */
  readonly variables: Readonly<Partial<Record<Variable, unknown>>>;
}

/** Stands for a database's handle. Each request gets a new one. */
class Database {
  #queries = 0;

  query(): number {
    return ++this.#queries;
  }
}

const cfOf = (c: Context<Env>) => Reflect.get(c.req.raw, "cf") as Record<string, unknown> | undefined;

/** Changes an object or a date in place, and returns its earlier text. */
function mutate(value: unknown): string {
  const text = textOf(value);
  if (value instanceof Date) value.setTime(0);
  else if (Array.isArray(value)) value.length = 0;
  else if (value instanceof Object) for (const name of Object.keys(value)) Reflect.deleteProperty(value, name);
  return text;
}

function actionsOn(name: Variable): Record<string, Action> {
  return {
    [`get ${name}`]: (c) => c.get(name),
    [`var.${name}`]: (c) => c.var[name],
    [`${name} in var`]: (c) => name in c.var,
    [`get and mutate ${name}`]: (c) => mutate(c.get(name)),
    [`get and set ${name}`]: (c) => [c.get(name), c.set(name, "1")],
    [`set ${name}`]: (c) => c.set(name, null),
  };
}

/** What a page can do, by the kind of input. The page prints each result. */
export const ACTIONS = {
  version: { version: (c) => c.env.CF_VERSION_METADATA.id },
  variable: Object.assign({}, ...VARIABLES.map(actionsOn)) as Record<string, Action>,
  country: {
    "cf.country": (c) => cfOf(c)?.country,
    "CF-IPCountry": (c) => c.req.header("CF-IPCountry"),
    "raw CF-IPCountry": (c) => c.req.raw.headers.get("cf-ipcountry"),
  },
  /** These variables differ in each request, but they are no inputs. */
  exempt: {
    database: (c) => (c.get("database") as Database).query(),
    function: (c) => (c.var.translate as () => string)(),
    requestId: (c) => typeof c.get("requestId"),
  },
  /** A page that reads one of these need not become a hit. */
  unshared: {
    "cf.city": (c) => cfOf(c)?.city,
    "CF-IPCity": (c) => c.req.header("CF-IPCity"),
    "CF-Connecting-IP": (c) => c.req.header("CF-Connecting-IP"),
    "raw X-Forwarded-For": (c) => c.req.raw.headers.get("x-forwarded-for"),
    trace: (c) => c.get("trace"),
    "copy of var": (c) => ({ ...c.var }).user,
  },
} satisfies Record<string, Record<string, Action>>;
const ACTION_BY_NAME = new Map<string, Action>(Object.values(ACTIONS).flatMap((table) => Object.entries(table)));

const HTML = "text/html; charset=UTF-8";
export const JSON_TYPE = "application/json";

const OUTCOMES = {
  html: { status: 200, type: HTML },
  json: { status: 200, type: JSON_TYPE },
  "301": { status: 301, type: "text/plain" },
  "302": { status: 302, type: "text/plain" },
  "403": { status: 403, type: JSON_TYPE },
  "404": { status: 404, type: JSON_TYPE },
  "410": { status: 410, type: "text/plain" },
  "503": { status: 503, type: "text/plain" },
  throw: { status: 500, type: "text/plain" },
} as const;
export type Outcome = keyof typeof OUTCOMES;

/** The validators of a page. `text` is undefined until the whole body is known. */
export const VALIDATORS = {
  none: () => ({}),
  "constant ETag": () => ({ etag: '"page"' }),
  "constant weak ETag and date": () => ({ etag: 'W/"page"', "last-modified": FIRST_DATE }),
  "constant date": () => ({ "last-modified": FIRST_DATE }),
  "date of the version": ({ timestamp }) => ({ "last-modified": new Date(timestamp).toUTCString() }),
  "ETag of the version": ({ id }) => ({ etag: `"${id}"` }),
  "ETag of the body": (_, text) => ({ ...(text && { etag: `"${createHash("sha1").update(text).digest("hex")}"` }) }),
} satisfies Record<string, (version: Bindings["CF_VERSION_METADATA"], text?: string) => Record<string, string>>;

interface Branch {
  /** Names of `ACTIONS`. */
  readonly actions: readonly string[];
  readonly outcome: Outcome;
}

/** The handler of one version. */
export interface Page {
  /** The results of these actions select one of the branches. */
  readonly first: readonly string[];
  readonly branches: readonly Branch[];
  /** The actions that run while the body is streamed. Undefined: the body is no stream. */
  readonly late: readonly string[] | undefined;
}

export interface Site {
  readonly hono: 4 | 5;
  /** The page of each version. A version's tag is its position in this list. */
  readonly pages: readonly Page[];
  readonly visitors: readonly Visitor[];
  /** The request headers that all pages print, and name in their Vary. */
  readonly vary: readonly string[];
  readonly validator: keyof typeof VALIDATORS;
  /** When the handler compares the request's conditions with its validators. */
  readonly evaluates: "never" | "before reading" | "after reading";
  /** Whether the first middleware reads all variables, the location and the address after `next()`. */
  readonly hasLogger: boolean;
  /** The time that the handler takes, and that a stream pauses for. */
  readonly delayMs: number;
}

/** The address of one request. The earlier middleware finds the visitor by it. */
export function addressOf(visitor: number, serial: number): string {
  return `2001:db8:${visitor}::${serial}`;
}

function textOf(value: unknown): string {
  return value instanceof Date ? `Date(${value.getTime()})` : `${JSON.stringify(value)}`;
}

function perform(c: Context<Env>, actions: readonly string[]): string {
  return actions.map((name) => `${name}=${textOf(ACTION_BY_NAME.get(name)?.(c))}; `).join("");
}

async function pause(ms: number): Promise<void> {
  if (ms > 0) await new Promise((resolve) => setTimeout(resolve, ms));
}

const logger: MiddlewareHandler<Env> = async (c, next) => {
  await next();
  perform(c, ["get user", "var.plan", "cf.country", ...Object.keys(ACTIONS.unshared)]);
};

function setVariables({ visitors }: Site): MiddlewareHandler<Env> {
  return async (c, next) => {
    const address = c.req.header("CF-Connecting-IP") ?? "";
    const variables = structuredClone(visitors[Number(address.split(":")[2])]?.variables);
    const ofRequest = { trace: address, requestId: address, database: new Database(), translate: () => "hello" };
    for (const [name, value] of Object.entries({ ...variables, ...ofRequest })) c.set(name, value);
    await next();
  };
}

/** Follows RFC 9110 section 13.2.2, but compares dates for equality, as nginx does. */
function isUnchanged(c: Context<Env>, validators: Readonly<Record<string, string>>): boolean {
  const tags = c.req.header("If-None-Match");
  if (tags !== undefined) return tags.split(/, */).some((tag) => tag === validators.etag);
  const date = c.req.header("If-Modified-Since");
  return date !== undefined && date === validators["last-modified"];
}

function streamOf(start: string, end: () => Promise<string>): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder();
  return new ReadableStream({
    start: (stream) => stream.enqueue(encoder.encode(start)),
    async pull(stream) {
      stream.enqueue(encoder.encode(await end()));
      stream.close();
    },
  });
}

/** `cache`: undefined for the application without a cache. `onNotModified` is called if the handler answers 304. */
export function buildApp(site: Site, cache?: MiddlewareHandler, onNotModified?: (env: Bindings) => void) {
  const app = new (site.hono === 4 ? (Hono4 as unknown as typeof Hono5) : Hono5)<Env>();
  const common = {
    "cache-control": `max-age=${FRESH_SECONDS}`,
    ...(site.vary.length > 0 && { vary: site.vary.join(", ") }),
  };
  if (site.hasLogger) app.use(logger);
  app.use(setVariables(site));
  if (cache) app.use(cache);
  app.onError((error, c) => c.text(error.message, 500, common));
  return app.get("/", async (c) => {
    const version = c.env.CF_VERSION_METADATA;
    const { first, branches, late } = site.pages[Number(version.tag)] as Page;
    const validatorsOf = (text?: string): Record<string, string> => VALIDATORS[site.validator](version, text);
    const notModified = (validators: Record<string, string>) => {
      onNotModified?.(c.env);
      return c.body(null, 304, { ...common, ...validators });
    };
    if (site.evaluates === "before reading" && isUnchanged(c, validatorsOf())) return notModified(validatorsOf());
    const start = perform(c, first);
    await pause(site.delayMs);
    const { actions, outcome } = new SeededRandom(start).pick(branches);
    const varied = site.vary.map((name) => `${name}=${c.req.header(name)}; `).join("");
    const text = `${outcome}: ${start}${perform(c, actions)}${varied}`;
    if (outcome === "throw") throw new Error(text);
    const { status, type } = OUTCOMES[outcome];
    const validators = status === 200 ? validatorsOf(late ? undefined : text) : {};
    if (site.evaluates !== "never" && isUnchanged(c, validators)) return notModified(validators);
    const location = (status === 301 || status === 302) && { location: `/to?${encodeURIComponent(text)}` };
    const headers = { ...common, ...validators, ...location, "content-type": type };
    if (!late) return c.body(text, status, headers);
    const end = () => pause(site.delayMs).then(() => `later: ${perform(c, late)}`);
    return c.body(streamOf(text, end), status, headers);
  });
}
