// Light or dark theme: follows the system until the user chooses another one in this browser.

import { computed, effect, signal } from "@preact/signals";

const THEME_NAME = "halo.theme";
const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

export type Theme = "light" | "dark";

const system = signal<Theme>(systemIsDark.matches ? "dark" : "light");
const chosen = signal<Theme | undefined>(readChosen());
export const theme = computed<Theme>(() => chosen.value ?? system.value);

export function startTheme(): void {
  systemIsDark.addEventListener("change", ({ matches }) => {
    system.value = matches ? "dark" : "light";
  });
  effect(() => {
    document.documentElement.dataset.theme = theme.value;
  });
}

export function toggleTheme(): void {
  const other = theme.value === "dark" ? "light" : "dark";
  // If the user chooses the system's own theme, the choice is cleared. The page then follows the system again.
  chosen.value = other === system.value ? undefined : other;
  if (chosen.value === undefined) localStorage.removeItem(THEME_NAME);
  else localStorage.setItem(THEME_NAME, chosen.value);
}

function readChosen(): Theme | undefined {
  const text = localStorage.getItem(THEME_NAME);
  return text === "light" || text === "dark" ? text : undefined;
}

/** Returns the value of a colour in the style sheet, for drawing on a canvas. */
export function colour(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

/** The number of colours for shards. Further shards use the same colours again, and differ only by number. */
const SHARD_COLOURS = 12;

export function shardColour(shard: number): string {
  return `shard-${shard % SHARD_COLOURS}`;
}
