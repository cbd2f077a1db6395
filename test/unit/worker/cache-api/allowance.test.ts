import { expect, test } from "vitest";
import { allowances, MARKERS_MAX } from "../../../../worker/cache-api/allowance.ts";

function isolate() {
  const running = { request: 0, span: undefined as object | undefined, tries: 0 };
  const allowance = allowances({
    activeSpan: () => running.span,
    createMarker() {
      const { request } = running;
      return () => {
        running.tries++;
        if (running.request !== request) throw new Error("another request");
      };
    },
  });
  const allowanceOf = (request: number, span: object | undefined) => {
    Object.assign(running, { request, span });
    return allowance();
  };
  return { running, allowanceOf };
}

test("race: any number of invocations take turns, and each keeps its own allowance", () => {
  const { running, allowanceOf } = isolate();
  const spans = Array.from({ length: 100 }, () => ({}));
  const found = [0, 1].flatMap(() => spans.map((span, request) => allowanceOf(request, span)));
  expect(new Set(found).size).toBe(100);
  expect(running.tries).toBeLessThanOrEqual(100 * MARKERS_MAX);
});

test.for<[string, () => object | undefined]>([
  ["a new span for each call", () => ({})],
  ["no span", () => undefined],
])("an invocation with %s keeps its allowance while others come and go", ([, span]) => {
  const { allowanceOf } = isolate();
  const own = allowanceOf(0, span());
  for (let request = 1; request < 50; request++) {
    expect(allowanceOf(request, span())).not.toBe(own);
    if (request % (MARKERS_MAX - 1) === 0) expect(allowanceOf(0, span())).toBe(own);
  }
});
