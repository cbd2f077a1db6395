// Pure. Types of fields in the log. A type defines how a field is encoded, which values are valid, and how long it can
// get. The functions that encode, decode, check and measure whole mutations use these definitions.

import {
  asArray,
  asBoolean,
  asBytesCopy,
  asCount,
  asString,
  isCount,
  MalformedBytesError,
  refuseNewerFields,
  trimmed,
  type Wire,
} from "./framing.ts";

export interface Field<T> {
  toWire(value: T): unknown;
  /** Decodes a field. Throws UnknownCodecVersionError or MalformedBytesError. */
  fromWire(name: string, wire: unknown): T;
  /** What is wrong with `value`. Undefined: it is valid. Never throws. */
  problemOf(name: string, value: unknown): string | undefined;
  /** Upper bound of the field's size in the log, not counting MUTATION_OVERHEAD_BYTES. */
  bytesOf(value: T): number;
}

/** The type of each field of `T`. A field without one is a type error. */
export type Schema<T> = { readonly [K in keyof T]-?: Field<T[K]> };

/**
 * Encodes an object as an array of its fields, in the order of the schema. Absent fields become nil, and are left out
 * at the end. So new fields must be appended.
 */
export class Row<T extends object> implements Field<T> {
  readonly #fields: readonly (readonly [name: string, field: Field<unknown>])[];

  constructor(schema: Schema<T>) {
    this.#fields = Object.entries(schema) as [string, Field<unknown>][];
  }

  toWire(value: T): Wire {
    const parts = value as Readonly<Record<string, unknown>>;
    return trimmed(
      this.#fields.map(([name, field]) => (parts[name] === undefined ? undefined : field.toWire(parts[name]))),
    );
  }

  fromWire(what: string, wire: unknown): T {
    const row = asArray(what, wire);
    refuseNewerFields(what, row, this.#fields.length);
    const value: Record<string, unknown> = {};
    for (const [at, [name, field]] of this.#fields.entries()) {
      const part = field.fromWire(name, row[at] ?? undefined);
      if (part !== undefined) value[name] = part;
    }
    return value as T;
  }

  /**
   * What is wrong with the fields of `value`. `what`: path of the object in the mutation; empty for the mutation
   * itself.
   */
  problemOf(what: string, value: unknown): string | undefined {
    if (!isObject(value)) return `${what}: expected ${this.#fields.map(([name]) => name).join(", ")}`;
    for (const [name, field] of this.#fields) {
      const problem = field.problemOf(what === "" ? name : `${what}.${name}`, value[name]);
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

export function optional<T>(field: Field<T>): Field<T | undefined> {
  return {
    toWire: (value) => (value === undefined ? undefined : field.toWire(value)),
    fromWire: (name, wire) => (wire === undefined ? undefined : field.fromWire(name, wire)),
    problemOf: (name, value) => (value === undefined ? undefined : field.problemOf(name, value)),
    bytesOf: (value) => (value === undefined ? 0 : field.bytesOf(value)),
  };
}

/** A list of fields of one type. `overheadBytes`: size that each item has in addition to its own. */
export function listOf<T>(item: Field<T>, most: number, overheadBytes: number): Field<readonly T[]> {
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
  };
}

/** Size of fields of fixed length. It is 0, because MUTATION_OVERHEAD_BYTES covers them. */
const SHORT = { bytesOf: () => 0 };

export function count(least = 0, most = Number.MAX_SAFE_INTEGER): Field<number> {
  return {
    ...SHORT,
    toWire: (value) => value,
    fromWire: asCount,
    problemOf: (name, value) =>
      isCount(value) && value >= least && value <= most
        ? undefined
        : `${name}: expected a whole number from ${least} to ${most}, got ${shown(value)}`,
  };
}

export const boolean: Field<boolean> = {
  toWire: (value) => value,
  fromWire: asBoolean,
  problemOf: (name, value) => (typeof value === "boolean" ? undefined : `${name}: expected a boolean`),
  bytesOf: () => 0,
};

/** A boolean that is encoded as true or absent. So false and absent look the same to all replicas. */
export const flag: Field<boolean | undefined> = {
  ...SHORT,
  toWire: (value) => (value === true ? true : undefined),
  fromWire(name, wire) {
    if (wire === undefined || wire === true) return wire;
    throw new MalformedBytesError(`${name}: expected true or nothing`);
  },
  problemOf: (name, value) =>
    value === undefined || typeof value === "boolean" ? undefined : `${name}: expected a boolean`,
};

export function oneOf<T extends string>(...names: readonly T[]): Field<T> {
  return {
    ...SHORT,
    toWire: (value) => value,
    fromWire(name, wire) {
      if (names.includes(wire as T)) return wire as T;
      throw new MalformedBytesError(`${name}: expected one of ${names.join(", ")}`);
    },
    problemOf: (name, value) =>
      names.includes(value as T)
        ? undefined
        : `${name}: expected ${names.map((each) => JSON.stringify(each)).join(" or ")}`,
  };
}

export function bytes(most: number): Field<Uint8Array> {
  return {
    toWire: (value) => value,
    fromWire: asBytesCopy,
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
    fromWire: asString,
    problemOf: (name, value) =>
      typeof value === "string" && isValid(value) ? undefined : `${name}: expected ${expected}`,
    bytesOf: (value) => value.length * BYTES_PER_UNIT_MAX,
  };
}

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

/** Text with error messages of its own, such as a stored key. `problemOf`: as in `Field`. */
export function keyText(problemOf: Field<string>["problemOf"]): Field<string> {
  return { ...text(isText, "well-formed text"), problemOf };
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

/** A short form of `value` for error messages. Not JSON, because a bigint or a cyclic object has none. */
export function shown(value: unknown): string {
  return typeof value === "string"
    ? JSON.stringify(value.slice(0, 64).toWellFormed())
    : String(isObject(value) ? typeof value : value);
}

/** Size of `value` in UTF-8. The text must be well-formed. */
export function utf8Length(value: string): number {
  let length = value.length;
  for (let index = 0; index < value.length; index += 1) {
    const unit = value.charCodeAt(index);
    if (unit < 0x80) continue;
    // Each half of a surrogate pair counts 2, so that the pair makes the 4 bytes of its code point.
    const isTwoBytes = unit < 0x800 || (unit >= 0xd800 && unit <= 0xdfff);
    length += isTwoBytes ? 1 : 2;
  }
  return length;
}
