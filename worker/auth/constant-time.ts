// Pure. Compares secrets without revealing how much of a guess was right.

/**
 * Whether the texts are equal. Takes one step for each character of `presented`. So the time only reveals the length of
 * the guess, which the attacker knows. Comparing digests would hide as much, but is asynchronous.
 */
export function equalsInConstantTime(presented: string, expected: string): boolean {
  let difference = presented.length ^ expected.length;
  for (let at = 0; at < presented.length; at++) {
    difference |= presented.charCodeAt(at) ^ expected.charCodeAt(at % expected.length);
  }
  return difference === 0;
}
