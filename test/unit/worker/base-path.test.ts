import { expect, test } from "vitest";
import { urlBelow } from "../../../worker/router/base-path.ts";

test.each([
  ["/cache/v1/kv/a%2Fb?x=/cache/", "/v1/kv/a%2Fb?x=/cache/"],
  ["/cache/v1/../console", "/console"],
  ["/cache", "/"],
])("%s is below /cache, and becomes %s", (path, below) => {
  expect(urlBelow("/cache", `https://app.test${path}`)).toBe(`https://app.test${below}`);
});

test.each(["/v1/kv/a", "/admin/v1/cluster", "/cached/v1/kv/a", "/cache/../v1/kv/a", "/cache/%2e%2e/v1/kv/a"])(
  "%s belongs to the other Worker",
  (path) => {
    expect(urlBelow("/cache", `https://app.test${path}`)).toBeUndefined();
  },
);

test("a URL with a malformed host is not Halo's", () => {
  expect(urlBelow("/cache", "http://[/cache/v1/kv/a")).toBeUndefined();
});
