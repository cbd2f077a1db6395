// Base64 for the client, the edge and the objects.

/** workerd has native conversions, which are many times faster. Node 20 to 24 lack them. */
interface NativeBase64 {
  toBase64?(): string;
  fromBase64?(text: string): Uint8Array<ArrayBuffer>;
}

/** The most characters in one call of `String.fromCharCode`. Each is an argument, and many more would overflow the stack. */
const CHARS_AT_ONCE = 8_192;

/** Throws if the text is not base64. The padding is optional. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  const native = (Uint8Array as NativeBase64).fromBase64?.(text);
  if (native !== undefined) return native;
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

export function toBase64(bytes: Uint8Array): string {
  const native = (bytes as NativeBase64).toBase64?.();
  if (native !== undefined) return native;
  let binary = "";
  // Spreading the bytes would run their iterator, which is several times slower.
  for (let at = 0; at < bytes.length; at += CHARS_AT_ONCE)
    binary += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + CHARS_AT_ONCE));
  return btoa(binary);
}

/** Returns base64url without padding (RFC 4648, section 5). */
export function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

export function fromBase64Url(text: string): Uint8Array<ArrayBuffer> {
  return fromBase64(text.replaceAll("-", "+").replaceAll("_", "/"));
}
