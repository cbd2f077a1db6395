// Pure. Turns the bytes of a user's file into text, by the rule that Wrangler has for `.dev.vars`: it must be UTF-8, and a
// byte order mark is dropped. A NUL is refused too, because UTF-16 without a mark can be valid UTF-8.

/** Follows the name of a file that `fileText` refuses. */
export const NOT_TEXT = "is not UTF-8 text: save it as UTF-8, or decompress it";

/** Returns the text of the next chunk, or undefined if it is not text. A character may span chunks, unless `isLast`. */
export type Decode = (chunk: Uint8Array, isLast: boolean) => string | undefined;

/** Returns a decoder for the chunks of one file. */
export function fileDecoder(): Decode {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
  return (chunk, isLast) => {
    try {
      const text = decoder.decode(chunk, { stream: !isLast });
      return text.includes("\0") ? undefined : text;
    } catch {
      return undefined;
    }
  };
}

/** Returns the text of a whole file, or undefined if it is not text. */
export function fileText(bytes: Uint8Array): string | undefined {
  return fileDecoder()(bytes, true);
}
