// The inputs of one request behind the middleware (../responses/rules/inputs.ts): the Worker's version, the variables of
// earlier middleware, and the visitor's location. It notes which of them the handler reads.

import type { Head } from "../responses/rules/fields.ts";
import { namesIn } from "../responses/rules/fields.ts";
import { type Inputs, type Reads, VARIABLE, VERSION } from "../responses/rules/inputs.ts";
import { variableText } from "./variable-text.ts";
import { COUNTRY_FIELD, locationOf } from "./visitor-location.ts";
import { belongsToVersion } from "./worker-version.ts";

/** The input that says which variables are set. A handler reads it if it lists them. */
const VARIABLE_NAMES = "hono:var";
/** Variables that differ in each request by design. A nonce has a rule of its own (../responses/rules/nonce.ts). */
const UNCOUNTED = ["requestId", "secureHeadersNonce"];
/** The most inputs of a page, and the longest name. A handler beyond that probably takes the names from its request. */
const READS_MAX = 64;
const NAME_CHARS_MAX = 128;

/** Stands for the values of symbols that have the same description. As a promise, it has no text. */
const AMBIGUOUS = /* @__PURE__ */ Promise.resolve();

export type Variables = Readonly<Record<PropertyKey, unknown>>;

interface Sources {
  /** "" if the Worker has no binding for it. */
  readonly version: string;
  readonly visitor: Request;
  /** Returns a copy of the current variables. */
  variables(): Variables;
  readonly ignoreVariables?: readonly string[] | undefined;
}

export class PageInputs implements Inputs {
  readonly #sources: Sources;
  /** The variables as they were before the handler ran, by the names of their inputs. Undefined: no call has needed them. */
  #variables: ReadonlyMap<string, unknown> | undefined;
  readonly #texts = new Map<string, string | undefined>();
  readonly #read = new Set<string>();
  #veto: Reads["veto"];

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  textOf(name: string): string {
    return name === VERSION ? this.#sources.version : (this.#textOf(name) ?? "none");
  }

  readFor(head: Head): Reads {
    const names = new Set(this.#read);
    if (this.#sources.version !== "" && belongsToVersion(head)) names.add(VERSION);
    if (namesIn(head.fields.get("vary")).includes(COUNTRY_FIELD)) names.add(COUNTRY_FIELD);
    return { names: [...names].sort(), veto: this.#veto };
  }

  /** Call this before the handler runs, because it may change the variables, and the members of their values. */
  freeze(): void {
    for (const name of this.#earlier().keys()) this.#textOf(name);
  }

  /** Notes that the handler has got this value for a variable. A value that the handler has set itself does not count. */
  noteVariable(key: unknown, value: unknown): void {
    const name = inputOf(key);
    const earlier = this.#earlier().get(name);
    if (this.#isIgnored(key, value) || !(earlier === AMBIGUOUS || Object.is(value, earlier))) return;
    const isUnfit = name.length > NAME_CHARS_MAX || this.#read.size >= READS_MAX || this.#textOf(name) === undefined;
    if (isUnfit) this.refuse("variable");
    else this.#read.add(name);
  }

  noteListing(): void {
    this.#read.add(VARIABLE_NAMES);
  }

  /** As `onRead` in visitor-location.ts. */
  noteLocation(input: string | undefined): void {
    if (input === undefined) this.refuse("location");
    else this.#read.add(input);
  }

  refuse(veto: Reads["veto"]): void {
    this.#veto ??= veto;
  }

  #textOf(name: string): string | undefined {
    if (!this.#texts.has(name)) this.#texts.set(name, variableText(this.#valueOf(name)));
    return this.#texts.get(name);
  }

  #valueOf(name: string): unknown {
    if (name === VARIABLE_NAMES) return [...this.#earlier().keys()];
    return name.startsWith(VARIABLE) ? this.#earlier().get(name) : locationOf(this.#sources.visitor, name);
  }

  #earlier(): ReadonlyMap<string, unknown> {
    if (this.#variables !== undefined) return this.#variables;
    const variables = this.#sources.variables();
    const byName = new Map<string, unknown>();
    for (const key of Reflect.ownKeys(variables)) {
      const name = inputOf(key);
      if (!this.#isIgnored(key, variables[key])) byName.set(name, byName.has(name) ? AMBIGUOUS : variables[key]);
    }
    this.#variables = byName;
    return byName;
  }

  #isIgnored(key: unknown, value: unknown): boolean {
    // Hono's `timing` keeps its timers here. They reach only the header that it sets for each request.
    if (key === "metric" && Object(value).timers instanceof Map) return true;
    return (
      typeof key === "string" && (UNCOUNTED.includes(key) || this.#sources.ignoreVariables?.includes(key) === true)
    );
  }
}

/** Escapes the name, because it appears in Cache-Status. */
function inputOf(key: unknown): string {
  return VARIABLE + String(key).replace(/[^\w.$-]/g, (char) => `%${char.charCodeAt(0).toString(16)};`);
}
