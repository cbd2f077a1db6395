// The step of the package's build that keeps the admin routes out of a Worker's start-up.

import { expect, test } from "vitest";
import { deferChunk } from "../../tools/scripts/defer-chunk.ts";

const chunk = (exported: string) => `import {
  ok as b
} from "node:assert";

var c = ++globalThis.evaluations;
function d() {
  return b(c), c;
}

export {
  ${exported}
};
`;

test("the chunk's code runs once, at the first call, and keeps its lines", async () => {
  const counter = Object.assign(globalThis, { evaluations: 0 });
  const deferred = deferChunk(chunk("d as a"));
  const { a } = await import(`data:text/javascript,${encodeURIComponent(deferred)}`);
  expect([counter.evaluations, a(), a()]).toEqual([0, 1, 1]);
  expect(deferred.split("\n").slice(4, 8)).toEqual(chunk("").split("\n").slice(4, 8));
});

test("the build fails if other code imports from the chunk", () => {
  expect(() => deferChunk(chunk("d as a,\n  c as e"))).toThrow("expected a chunk with one export");
});
