// Pure. Encodes messages between edge and replicas: a JSON text, and next to it the bytes of all values in the message.
// The platform's own serialisation takes ten times as long for a read.
//
//   pack({ key: "k", value: Uint8Array [7, 8] })
//     → { text: '{"key":"k","value":{"$":[0,2]}}', bytes: Uint8Array [7, 8] }
//
// As in JSON, undefined fields are left out. Numbers must be finite, and items of arrays must not be undefined.

export interface Packed {
  readonly text: string;
  /** The bytes of all values in the message, one after the other. Null: the message has no values. */
  readonly bytes: Uint8Array | null;
}

/**
 * A placeholder in the JSON text that says where a value is in `bytes`. Clients cannot forge one, because their input
 * appears in a message only as a string, a number or bytes.
 */
interface ByteSpan {
  readonly $: readonly [at: number, length: number];
}

export function pack(message: object): Packed {
  const values: Uint8Array[] = [];
  let byteLength = 0;
  const text = JSON.stringify(message, function (this: Record<string, unknown>, name, converted) {
    // Reads the original field instead of `converted`, because `toJSON` has already turned a Node Buffer into an
    // object.
    const field = this[name];
    if (!(field instanceof Uint8Array)) return converted;
    values.push(field);
    byteLength += field.byteLength;
    return { $: [byteLength - field.byteLength, field.byteLength] } satisfies ByteSpan;
  });
  return { text, bytes: values.length === 0 ? null : joined(values, byteLength) };
}

/**
 * Restores a message. `Message`: the type that was packed. The type is not checked: sender and receiver run the same
 * release, or compare `v` first.
 */
export function unpack<Message>({ text, bytes }: Packed): Message {
  const root = { message: JSON.parse(text) };
  if (bytes !== null) restoreBytes(root, bytes);
  return root.message;
}

/** Replaces each span below `parent` with its bytes. A reviver of `JSON.parse` would take several times as long. */
function restoreBytes(parent: Record<string, unknown>, bytes: Uint8Array): void {
  for (const name of Object.keys(parent)) {
    const field = parent[name];
    if (typeof field !== "object" || field === null) continue;
    const span = (field as Partial<ByteSpan>).$;
    if (span === undefined) restoreBytes(field as Record<string, unknown>, bytes);
    else parent[name] = bytesAt(span, bytes);
  }
}

/**
 * Copies one value out of the message's bytes. A store or an edge may keep only this value, and a view would keep all
 * the others in memory too, without counting them.
 */
function bytesAt([at, length]: ByteSpan["$"], bytes: Uint8Array): Uint8Array {
  return length === bytes.byteLength ? bytes : new Uint8Array(bytes.subarray(at, at + length));
}

/** Joins the values in one buffer. A single value that fills its own buffer is not copied. */
function joined(parts: readonly Uint8Array[], byteLength: number): Uint8Array {
  const [first] = parts;
  if (parts.length === 1 && first !== undefined && first.byteLength === first.buffer.byteLength) return first;
  const whole = new Uint8Array(byteLength);
  let at = 0;
  for (const value of parts) {
    whole.set(value, at);
    at += value.byteLength;
  }
  return whole;
}
