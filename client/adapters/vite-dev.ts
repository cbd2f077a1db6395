// Tells the edits of `vite dev` apart. Vite replaces modules in the running Worker, so the ID of its version stays.

/** The part of Vite's `import.meta.hot` that reports edits. */
export interface HotContext {
  on(event: string, listener: () => void): void;
}

/**
 * The text changes when an update starts, because some modules are new from then on. It changes again when the update
 * is complete, because old modules may have rendered pages in between. A full reload needs no event: it also reloads
 * this module.
 */
const EVENTS = ["vite:beforeUpdate", "vite:afterUpdate"];

/** The current text of each context. It is "" after an edit, until a request needs it. */
const texts = new WeakMap<HotContext, string>();

/**
 * Returns a text that changes with each edit in `vite dev`, or "" anywhere else. It is valid in a header. Only Vite's
 * module runner defines `import.meta.hot`, and it reports every edit there, whichever modules it reloads.
 */
export function viteDevVersion(hot = (import.meta as { readonly hot?: HotContext }).hot): string {
  if (hot === undefined) return "";
  if (!texts.has(hot)) for (const event of EVENTS) hot.on(event, () => texts.set(hot, ""));
  // Uses a random text, because stored pages outlive the dev server. A counter would repeat after a restart.
  const text = texts.get(hot) || `vite-${crypto.randomUUID()}`;
  texts.set(hot, text);
  return text;
}
