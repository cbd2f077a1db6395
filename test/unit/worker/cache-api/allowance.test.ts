import { expect, test } from "vitest";
import { allowances, LATEST_MAX, type Span } from "../../../../worker/cache-api/allowance.ts";

function isolate() {
  let active: (Span & { readonly request: number }) | undefined;
  const counts = { tries: 0 };
  const allowance = allowances(() => active);
  const spanOf = (request: number) => ({
    request,
    get isTraced() {
      counts.tries++;
      if (active?.request !== request) throw new Error("another request");
      return false;
    },
  });
  const allowanceIn = (span: typeof active) => {
    active = span;
    return allowance(2);
  };
  return { counts, spanOf, allowanceIn };
}

test("race: any number of invocations take turns, and each keeps its own allowance", () => {
  const { counts, spanOf, allowanceIn } = isolate();
  const spans = Array.from({ length: 100 }, (_, request) => spanOf(request));
  expect(new Set([...spans, ...spans].map(allowanceIn)).size).toBe(100);
  expect(counts.tries).toBeLessThanOrEqual(100 * LATEST_MAX);
});

test("an invocation with a new span for each call keeps its allowance while others come and go", () => {
  const { spanOf, allowanceIn } = isolate();
  const own = allowanceIn(spanOf(0));
  for (let request = 1; request < 50; request++) {
    expect(allowanceIn(spanOf(request))).not.toBe(own);
    if (request % (LATEST_MAX - 1) === 0) expect(allowanceIn(spanOf(0))).toBe(own);
  }
});

test("code without a span has no allowance", () => {
  expect(isolate().allowanceIn(undefined)).toEqual({ lookups: 0, stores: 0 });
});

test("race: code that another request has resumed has no allowance, and does not fail", () => {
  const allowance = allowances(() => {
    throw new Error("Cannot perform I/O on behalf of a different request.");
  });
  expect(allowance(2)).toEqual({ lookups: 0, stores: 0 });
});
