// Pure. A duration as text, for the command line and the console.

export const SECONDS_PER: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 };

/**
 * Formats a duration by its two largest units that are not zero, such as `3d 4h` or `59s`. Below one second, it uses
 * milliseconds.
 */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))}ms`;
  let seconds = Math.round(ms / 1_000);
  const parts: string[] = [];
  for (const unit of ["d", "h", "m", "s"] as const) {
    const size = SECONDS_PER[unit] ?? 1;
    const count = Math.floor(seconds / size);
    seconds -= count * size;
    if (count > 0 && parts.length < 2) parts.push(`${count}${unit}`);
  }
  return parts.join(" ");
}
