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
 * The text contains this instead of a value: it says where the value is in the bytes. Clients cannot forge one, because
 * what they send is always a string, a number or bytes in a message.
 */
interface ByteSpan {
  readonly $: readonly [at: number, length: number];
}

/** The values found so far, and the sum of their lengths. */
interface Values {
  readonly parts: Uint8Array[];
  byteLength: number;
}

export function pack(message: object): Packed {
  const values: Values = { parts: [], byteLength: 0 };
  const text = JSON.stringify(withoutBytes(message, values));
  return { text, bytes: values.parts.length === 0 ? null : joined(values) };
}

/**
 * Restores a message. `Message`: the type that was packed. The type is not checked: sender and receiver run the same
 * release, or compare `v` first.
 */
export function unpack<Message>({ text, bytes }: Packed): Message {
  const message: unknown = JSON.parse(text);
  return (bytes === null ? message : withBytes(message, bytes)) as Message;
}

/** Replaces bytes by their places. Returns the same object if it has no bytes, otherwise a copy. */
function withoutBytes(part: unknown, values: Values): unknown {
  if (typeof part !== "object" || part === null) return part;
  if (part instanceof Uint8Array) {
    const at = values.byteLength;
    values.parts.push(part);
    values.byteLength += part.byteLength;
    return { $: [at, part.byteLength] } satisfies ByteSpan;
  }
  if (Array.isArray(part)) return part.map((item) => withoutBytes(item, values));
  const fields = part as Readonly<Record<string, unknown>>;
  let copy: Record<string, unknown> | undefined;
  for (const name in fields) {
    const field = fields[name];
    const without = withoutBytes(field, values);
    if (without === field) continue;
    copy ??= { ...fields };
    copy[name] = without;
  }
  return copy ?? part;
}

function withBytes(part: unknown, bytes: Uint8Array): unknown {
  if (typeof part !== "object" || part === null) return part;
  if ("$" in part) {
    const [at, length] = (part as ByteSpan).$;
    // Copies the value, because a store or an edge may keep only this one. A view would keep the bytes of all values in
    // memory, uncounted.
    return length === bytes.byteLength ? bytes : new Uint8Array(bytes.subarray(at, at + length));
  }
  const fields = part as Record<string, unknown>;
  for (const name in fields) {
    const field = fields[name];
    if (typeof field === "object" && field !== null) fields[name] = withBytes(field, bytes);
  }
  return part;
}

/** Joins the values in one buffer. A single value that fills its own buffer is not copied. */
function joined({ parts, byteLength }: Values): Uint8Array {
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
