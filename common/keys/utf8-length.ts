// Pure. Measures text without encoding it.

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
