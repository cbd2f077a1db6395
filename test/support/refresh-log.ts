// Captures the event `refresh_failed` until the test ends.

import { onTestFinished, vi } from "vitest";

/** Returns a function that lists the logged lines. */
export function watchRefreshLog(): () => unknown[] {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.map(([line]) => JSON.parse(line)).filter(({ event }) => event === "refresh_failed");
}

/** A whole line, so that a comparison also shows that it has no key or message. */
export function failedRefresh(reason: string, namespace = "") {
  return { event: "refresh_failed", namespace, reason };
}
