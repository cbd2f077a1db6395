// The text that tells the edits of `vite dev` apart. For the real dev server, see `npm run test:frameworks -- vite`.

import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { viteDevVersion } from "../../../client/adapters/vite-dev.ts";

test("the text is empty under Vitest, although Vite's module runner loads the module", () => {
  expect(viteDevVersion()).toBe("");
});

test("the text changes when an update starts, and again when it is complete", () => {
  const hot = new EventEmitter();
  const texts = [viteDevVersion(hot)];
  for (const event of ["vite:beforeUpdate", "vite:afterUpdate", "vite:beforeUpdate", "vite:afterUpdate"]) {
    hot.emit(event);
    texts.push(viteDevVersion(hot));
  }
  expect(new Set(texts).size).toBe(5);
  for (const text of texts) expect(text).toMatch(/^[\w-]+$/);
});

test("the text stays between edits, and requests add no listeners", () => {
  const hot = new EventEmitter();
  viteDevVersion(hot);
  hot.emit("vite:afterUpdate");
  expect(viteDevVersion(hot)).toBe(viteDevVersion(hot));
  expect(hot.listenerCount("vite:afterUpdate")).toBe(1);
});

test("a restarted dev server has another text, because it may have missed an edit", () => {
  expect(viteDevVersion(new EventEmitter())).not.toBe(viteDevVersion(new EventEmitter()));
});
