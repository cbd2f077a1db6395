// The messages at the bottom of the page about the outcomes of actions. Screen readers announce them.

import { signal } from "@preact/signals";

const SHOWN_MS = 8_000;

/** The latest success. */
export const notice = signal<string | undefined>(undefined);
/**
 * The failures of actions whose dialog or view was closed. Each stays until the user dismisses it, because another
 * dialog may cover it, or a later success may follow at once.
 */
export const failures = signal<readonly string[]>([]);
let timer: ReturnType<typeof setTimeout> | undefined;

export function say(text: string): void {
  notice.value = text;
  clearTimeout(timer);
  timer = setTimeout(() => {
    notice.value = undefined;
  }, SHOWN_MS);
}

/** Removes the latest success. */
export function clearNotice(): void {
  notice.value = undefined;
}

export function reportFailure(text: string): void {
  failures.value = [...failures.value, text];
}

export function dismissFailure(index: number): void {
  failures.value = failures.value.toSpliced(index, 1);
}
