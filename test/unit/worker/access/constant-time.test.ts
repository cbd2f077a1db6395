// What the time of a comparison reveals about a secret. The test counts steps, because measured time is noisy.

import { describe, expect, test } from "vitest";
import { equalsInConstantTime } from "../../../../worker/auth/constant-time.ts";

/** Counts how often one of its characters is read. */
class CountedText {
  looks = 0;
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  get length(): number {
    return this.#text.length;
  }

  charCodeAt(at: number): number {
    this.looks += 1;
    return this.#text.charCodeAt(at);
  }
}

function steps(presented: string, expected: string): { readonly steps: number; readonly isEqual: boolean } {
  const text = new CountedText(presented);
  const isEqual = equalsInConstantTime(text as unknown as string, expected);
  return { steps: text.looks, isEqual };
}

describe("comparing a token", () => {
  const secret = "correct-token-of-32-characters-!";

  test("takes as many steps for a guess that differs at the start as for one that differs at the end", () => {
    const guesses = [`x${secret.slice(1)}`, `${secret.slice(0, -1)}x`, "x".repeat(secret.length), secret];
    const found = guesses.map((guess) => steps(guess, secret));
    expect(new Set(found.map((one) => one.steps))).toEqual(new Set([secret.length]));
    expect(found.map(({ isEqual }) => isEqual)).toEqual([false, false, false, true]);
  });

  test("reveals by its steps the length of the guess, not that of the token", () => {
    for (const length of [0, 1, 7, 64]) {
      for (const expected of [secret, "short", "s".repeat(100)]) {
        expect(steps("x".repeat(length), expected)).toEqual({ steps: length, isEqual: false });
      }
    }
  });

  test("refuses a token that is repeated", () => {
    expect(equalsInConstantTime("abab", "ab")).toBe(false);
    expect(equalsInConstantTime("ab", "abab")).toBe(false);
  });
});
