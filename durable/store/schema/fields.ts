// Pure. The codec of everything that the store writes: mutations, outcomes, entries, metadata records and snapshots.
// A `Field` encodes, decodes, validates and measures one value. `Row` combines fields into an object, and `Union`
// combines rows into a tagged union. TypeScript types are inferred from the fields, so each is declared once.

import {
  asArray,
  isCount,
  MalformedBytesError,
  trimmed,
  UnsupportedFormatError,
  WIRE_ARRAY_LENGTH_MAX,
  type Wire,
} from "./framing.ts";

export interface Field<T> {
  toWire(value: T): unknown;
  /** Decodes a value. Checks its type but not its limits. Throws UnsupportedFormatError or MalformedBytesError. */
  fromWire(name: string, wire: unknown): T;
  /** Returns a validation error, or undefined if `value` is valid. Never throws. */
  problemOf(name: string, value: unknown): string | undefined;
  /** Upper bound of the encoded size in bytes, without the fixed-size parts that MUTATION_OVERHEAD_BYTES covers. */
  bytesOf(value: T): number;
  /**
   * Describes the first property or kind in `value` that has no encoding, and so comes from another release. Never
   * throws. `tags` lists the properties that enclosing unions encode. A field omits this method if its values have no
   * properties or kinds.
   */
  unknownIn?(value: unknown, tags?: readonly string[]): string | undefined;
}

/** A field that is encoded as an array. */
export interface Layout<T> extends Field<T> {
  toWire(value: T): Wire;
}

/** One field for each property of `T`. A missing field is a type error. */
export type Schema<T> = { readonly [K in keyof T]-?: Field<T[K]> };
export type Fields = Readonly<Record<string, Field<unknown>>>;

export type ValueOf<F> = F extends { fromWire(name: string, wire: unknown): infer T } ? T : never;
type Flat<T> = { [K in keyof T]: T[K] };
/** The object type that `F` describes. A field that accepts undefined becomes an optional property. */
export type Shape<F> = Flat<
  { readonly [K in keyof F as undefined extends ValueOf<F[K]> ? never : K]: ValueOf<F[K]> } & {
    readonly [K in keyof F as undefined extends ValueOf<F[K]> ? K : never]?: ValueOf<F[K]>;
  }
>;

/**
 * Encodes an object as an array of its fields, in schema order. Absent fields become nil, and trailing ones are omitted.
 * New fields must therefore be appended, and be optional.
 */
export class Row<T extends object> implements Layout<T> {
  readonly #fields: readonly (readonly [name: string, field: Field<unknown>])[];
  readonly #byName: ReadonlyMap<string, Field<unknown>>;

  constructor(schema: Schema<T>) {
    this.#fields = Object.entries(schema) as [string, Field<unknown>][];
    this.#byName = new Map(this.#fields);
  }

  unknownIn(value: unknown, tags?: readonly string[]): string | undefined {
    if (!isObject(value)) return undefined;
    for (const name in value) {
      const field = this.#byName.get(name);
      if (value[name] === undefined || (field === undefined && tags?.includes(name) === true)) continue;
      const unknown = field === undefined ? `the unknown field ${shown(name)}` : field.unknownIn?.(value[name]);
      if (unknown !== undefined) return unknown;
    }
    return undefined;
  }

  toWire(value: T): Wire {
    const parts = value as Readonly<Record<string, unknown>>;
    return trimmed(
      this.#fields.map(([name, field]) => (parts[name] === undefined ? undefined : field.toWire(parts[name]))),
    );
  }

  fromWire(what: string, wire: unknown): T {
    const row = asArray(what, wire);
    // Refuses extra fields, which a newer release wrote. A replica that ignored them would diverge from the others.
    if (row.length > this.#fields.length) {
      throw new UnsupportedFormatError(`${what}: expected at most ${this.#fields.length} fields, got ${row.length}`);
    }
    const value: Record<string, unknown> = {};
    let at = 0;
    for (const [name, field] of this.#fields) {
      const part = field.fromWire(name, row[at++] ?? undefined);
      if (part !== undefined) value[name] = part;
    }
    return value as T;
  }

  /** Validates each field. `what` is the object's path in error messages, and is empty at the top level. */
  problemOf(what: string, value: unknown): string | undefined {
    if (!isObject(value)) return `${what}: expected ${this.#fields.map(([name]) => name).join(", ")}`;
    for (const [name, field] of this.#fields) {
      const problem = field.problemOf(pathOf(what, name), value[name]);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  bytesOf(value: T): number {
    const parts = value as Readonly<Record<string, unknown>>;
    let bytes = 0;
    for (const [name, field] of this.#fields) if (parts[name] !== undefined) bytes += field.bytesOf(parts[name]);
    return bytes;
  }
}

/** A `Row` whose type is inferred from its fields. */
export function row<F extends Fields>(fields: F): Row<Shape<F>> {
  return new Row(fields as unknown as Schema<Shape<F>>);
}

/** One member of a tagged union: the value of its tag, and its other fields. */
export interface Variant<Name extends string = string, T = object> {
  readonly name: Name;
  readonly layout: Layout<T>;
}

export function variant<Name extends string, F extends Fields>(name: Name, fields: F): Variant<Name, Shape<F>> {
  return { name, layout: row(fields) };
}

/** The object type of the variants `V`, with their name in the property `Tag`. */
export type Tagged<Tag extends string, V> = V extends { readonly name: infer Name; readonly layout: infer L }
  ? Flat<Readonly<Record<Tag, Name>> & ValueOf<L>>
  : never;

/** Encodes a member of a tagged union as `[number of its variant, …fields]`. */
export class Union<T extends object> implements Layout<T> {
  readonly #tag: string;
  readonly #byNumber = new Map<number, Variant>();
  readonly #byName = new Map<unknown, { readonly number: number; readonly layout: Layout<object> }>();

  /**
   * `variants` is keyed by the stored number, so the compiler rejects a number that is used twice. Throws if a name is
   * used twice.
   */
  constructor(tag: string, variants: Readonly<Record<number, Variant>>) {
    this.#tag = tag;
    for (const [number, { name, layout }] of Object.entries(variants)) {
      if (this.#byName.has(name)) throw new Error(`halo: the ${tag} ${name} has two numbers`);
      this.#byName.set(name, { number: Number(number), layout });
      this.#byNumber.set(Number(number), { name, layout });
    }
  }

  /** The names of all variants. */
  get names(): readonly string[] {
    return [...this.#byNumber.values()].map(({ name }) => name);
  }

  numberOf(name: unknown): number {
    return this.#named(name).number;
  }

  toWire(value: T): Wire {
    const { number, layout } = this.#named(value[this.#tag as keyof T]);
    return [number, ...layout.toWire(value)];
  }

  fromWire(what: string, wire: unknown): T {
    const [number, ...fields] = asArray(what, wire);
    const found = this.#byNumber.get(number as number);
    if (found === undefined) throw unknownNumber(what, number);
    return { [this.#tag]: found.name, ...found.layout.fromWire(found.name, fields) } as T;
  }

  problemOf(what: string, value: unknown): string | undefined {
    if (!isObject(value)) return `${what || "mutation"}: expected an object`;
    const found = this.#byName.get(value[this.#tag]);
    if (found !== undefined) return found.layout.problemOf(what, value);
    return `${pathOf(what, this.#tag)}: expected one that is supported here, got ${shown(value[this.#tag])}`;
  }

  bytesOf(value: T): number {
    return this.#named(value[this.#tag as keyof T]).layout.bytesOf(value);
  }

  unknownIn(value: unknown, tags: readonly string[] = []): string | undefined {
    if (!isObject(value)) return undefined;
    const found = this.#byName.get(value[this.#tag]);
    if (found === undefined) return `the unknown ${this.#tag} ${shown(value[this.#tag])}`;
    return found.layout.unknownIn?.(value, [...tags, this.#tag]);
  }

  #named(name: unknown) {
    const found = this.#byName.get(name);
    if (found === undefined) throw new Error(`halo: the ${this.#tag} ${shown(name)} has no encoding`);
    return found;
  }
}

/** A `Union` whose type is inferred from its variants. */
export function union<Tag extends string, Table extends Readonly<Record<number, Variant>>>(tag: Tag, variants: Table) {
  return new Union<Tagged<Tag, Table[keyof Table]> & object>(tag, variants);
}

function pathOf(parent: string, name: string): string {
  return parent === "" ? name : `${parent}.${name}`;
}

/**
 * Returns the error for an unknown variant. A number may come from a newer release, and any other value is corruption.
 */
function unknownNumber(what: string, number: unknown): Error {
  if (typeof number === "number") return new UnsupportedFormatError(`${what}: unknown kind ${number}`);
  return new MalformedBytesError(`${what}: expected a kind number`);
}

export function malformed(name: string, expected: string): never {
  throw new MalformedBytesError(`${name}: expected ${expected}`);
}

/** The same field with another size estimate. */
export function sized<T>(field: Field<T>, bytesOf: (value: T) => number): Field<T> {
  return {
    toWire: (value) => field.toWire(value),
    fromWire: (name, wire) => field.fromWire(name, wire),
    problemOf: (name, value) => field.problemOf(name, value),
    unknownIn: (value) => field.unknownIn?.(value),
    bytesOf,
  };
}

export function optional<T>(field: Field<T>): Field<T | undefined> {
  return {
    toWire: (value) => (value === undefined ? undefined : field.toWire(value)),
    fromWire: (name, wire) => (wire === undefined ? undefined : field.fromWire(name, wire)),
    problemOf: (name, value) => (value === undefined ? undefined : field.problemOf(name, value)),
    bytesOf: (value) => (value === undefined ? 0 : field.bytesOf(value)),
    unknownIn: (value) => field.unknownIn?.(value),
  };
}

/** A list of at most `most` items. `overheadBytes` is added to the size of each item. */
export function listOf<T>(item: Field<T>, most = WIRE_ARRAY_LENGTH_MAX, overheadBytes = 0): Field<readonly T[]> {
  return {
    toWire: (list) => list.map((one) => item.toWire(one)),
    fromWire: (name, wire) => asArray(name, wire).map((one) => item.fromWire(name, one)),
    problemOf(name, value) {
      if (!Array.isArray(value) || value.length > most) return `${name}: expected a list of at most ${most}`;
      // `for` also visits the holes of a sparse array, which `some` and `every` skip.
      for (const one of value) {
        const problem = item.problemOf(name, one);
        if (problem !== undefined) return problem;
      }
      return undefined;
    },
    bytesOf: (list) => list.reduce((sum, one) => sum + overheadBytes + item.bytesOf(one), 0),
    unknownIn: (list) => (Array.isArray(list) ? list.map((one) => item.unknownIn?.(one)).find(Boolean) : undefined),
  };
}

/** A value that MessagePack stores as it is, and that is small enough for MUTATION_OVERHEAD_BYTES to cover. */
const SCALAR = { toWire: (value: unknown) => value, bytesOf: () => 0 };

/** A value whose type the caller checks. Decoded bytes are a view into the frame. */
export const unchecked: Field<unknown> = { ...SCALAR, fromWire: (_name, wire) => wire, problemOf: () => undefined };

/** A non-negative safe integer: a counter, time or version. */
export function count(least = 0, most = Number.MAX_SAFE_INTEGER): Field<number> {
  return {
    ...SCALAR,
    fromWire: (name, wire) => (isCount(wire) ? wire : malformed(name, "a whole number from 0")),
    problemOf: (name, value) =>
      isCount(value) && value >= least && value <= most
        ? undefined
        : `${name}: expected a whole number from ${least} to ${most}, got ${shown(value)}`,
  };
}

export const boolean: Field<boolean> = {
  ...SCALAR,
  fromWire: (name, wire) => (typeof wire === "boolean" ? wire : malformed(name, "a boolean")),
  problemOf: (name, value) => (typeof value === "boolean" ? undefined : `${name}: expected a boolean`),
};

/** An optional boolean. False is encoded as absent, so commands must treat the two alike. */
export const flag: Field<boolean | undefined> = {
  ...optional(boolean),
  toWire: (value) => (value === true ? true : undefined),
  fromWire: (name, wire) => (wire === undefined || wire === true ? wire : malformed(name, "true or nothing")),
};

/** One of `names`, encoded as its index. Only append to the list. */
export function oneOf<const T extends string>(...names: readonly T[]): Field<T> {
  return {
    ...SCALAR,
    toWire: (value) => names.indexOf(value),
    fromWire(name, wire) {
      const found = typeof wire === "number" ? names[wire] : undefined;
      if (found === undefined) throw unknownNumber(name, wire);
      return found;
    },
    problemOf: (name, value) =>
      names.includes(value as T) ? undefined : `${name}: expected ${names.map(shown).join(" or ")}`,
    unknownIn: (value) => (names.includes(value as T) ? undefined : `the unknown choice ${shown(value)}`),
  };
}

export function bytes(most = Number.POSITIVE_INFINITY): Field<Uint8Array> {
  return {
    toWire: (value) => value,
    // Copies, because a view would keep the whole frame in memory. `slice()` of a Node Buffer would return a view.
    fromWire: (name, wire) => (wire instanceof Uint8Array ? new Uint8Array(wire) : malformed(name, "bytes")),
    problemOf(name, value) {
      if (!(value instanceof Uint8Array)) return `${name}: expected bytes`;
      return value.byteLength <= most ? undefined : `${name}: expected at most ${most} bytes, got ${value.byteLength}`;
    },
    bytesOf: (value) => value.byteLength,
  };
}

/** Maximum number of bytes of UTF-8 for one UTF-16 unit. */
const BYTES_PER_UNIT_MAX = 3;

/** Text that `isValid` accepts. `expected`: describes valid text in error messages. */
export function text(isValid: (value: string) => boolean, expected: string): Field<string> {
  return {
    toWire: (value) => value,
    fromWire: (name, wire) => (typeof wire === "string" ? wire : malformed(name, "a string")),
    problemOf: (name, value) =>
      typeof value === "string" && isValid(value) ? undefined : `${name}: expected ${expected}`,
    bytesOf: (value) => value.length * BYTES_PER_UNIT_MAX,
  };
}

export const string = text(() => true, "a string");

/**
 * Field values of RFC 9110 section 5.5: tab, space, visible ASCII and obs-text. Header values arrive with one character
 * for each byte.
 */
const FIELD_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;

export function fieldValue(least: number, most: number): Field<string> {
  return text(
    (value) => value.length >= least && value.length <= most && FIELD_VALUE.test(value),
    `${least === 0 ? "at most" : `${least} to`} ${most} characters of an HTTP field value`,
  );
}

/** Text with custom validation errors, such as a stored key. */
export function keyText(problemOf: Field<string>["problemOf"]): Field<string> {
  return { ...string, problemOf };
}

// --- values of unknown type ---

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/**
 * Whether `value` is a string without lone surrogates. UTF-8 cannot represent those, so replies would change the text.
 */
export function isText(value: unknown): value is string {
  return typeof value === "string" && value.isWellFormed();
}

/**
 * A short form of `value` for error messages. Only strings are shown as JSON, because `JSON.stringify` throws for a
 * bigint or a cyclic object.
 */
export function shown(value: unknown): string {
  return typeof value === "string"
    ? JSON.stringify(value.slice(0, 64).toWellFormed())
    : String(isObject(value) ? typeof value : value);
}
