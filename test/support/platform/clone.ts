// `structuredClone` for the arguments and results of calls between objects. Node's own function serializes each message
// and parses it again, which takes several times as long as a direct copy.

import { types } from "node:util";

/** Ends a direct copy. */
const UNUSUAL = Symbol("unusual");

/** Copies trees of plain objects, arrays and bytes directly. `structuredClone` copies or refuses everything else. */
export function clone<T>(value: T): T {
  const copy = copyOf(value, new Set());
  return copy === UNUSUAL ? structuredClone(value) : (copy as T);
}

/** `seen`: an object that occurs twice must stay one object, so it is unusual too. */
function copyOf(value: unknown, seen: Set<object>): unknown {
  if (typeof value === "function" || typeof value === "symbol") return UNUSUAL;
  if (typeof value !== "object" || value === null) return value;
  if (seen.size === seen.add(value).size || types.isProxy(value)) return UNUSUAL;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return copyOfObject(value as Record<string, unknown>, seen);
  if (prototype === Array.prototype) return copyOfArray(value as unknown[], seen);
  if (prototype === Uint8Array.prototype) return copyOfBytes(value as Uint8Array, seen);
  return UNUSUAL;
}

function copyOfObject(object: Record<string, unknown>, seen: Set<object>): unknown {
  const copy: Record<string, unknown> = {};
  for (const name in object) {
    const member = copyOf(object[name], seen);
    if (member === UNUSUAL || name === "__proto__") return UNUSUAL;
    copy[name] = member;
  }
  return copy;
}

function copyOfArray(array: readonly unknown[], seen: Set<object>): unknown {
  const copy = array.map((item) => copyOf(item, seen));
  // `Object.values` also finds a property with a name.
  return copy.includes(UNUSUAL) || Object.values(array).length !== array.length ? UNUSUAL : copy;
}

/** A view takes its whole buffer along. An empty buffer may be a detached one, which must be refused. */
function copyOfBytes({ buffer, byteOffset, length }: Uint8Array, seen: Set<object>): unknown {
  if (seen.size === seen.add(buffer).size || buffer.byteLength === 0) return UNUSUAL;
  return new Uint8Array(buffer.slice(0), byteOffset, length);
}
