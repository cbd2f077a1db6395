import { expect, test } from "vitest";
import { mountedAt } from "../../../worker/router/base-path.ts";

const app = mountedAt("/cache", ({ url }) => new Response(url));

/** Returns the URL that Halo gets. The runtime passes a URL as it was sent, while `new Request` would resolve it. */
async function urlBelow(url: string): Promise<string | undefined> {
  const request = Object.defineProperty(new Request("https://app.test"), "url", { value: url });
  const response = await app.fetch(request);
  return response.status === 404 ? undefined : response.text();
}

test.each([
  ["/cache/v1/kv/a%2Fb?x=/cache/", "/v1/kv/a%2Fb?x=/cache/"],
  ["/cache/v1/../console", "/console"],
  ["/cache", "/"],
])("%s is below /cache, and becomes %s", async (path, below) => {
  expect(await urlBelow(`https://app.test${path}`)).toBe(`https://app.test${below}`);
});

test.each(["/v1/kv/a", "/admin/v1/cluster", "/cached/v1/kv/a", "/cache/../v1/kv/a", "/cache/%2e%2e/v1/kv/a"])(
  "%s belongs to the other Worker",
  async (path) => {
    expect(await urlBelow(`https://app.test${path}`)).toBeUndefined();
  },
);

test("a URL with a malformed host is not Halo's", async () => {
  expect(await urlBelow("http://[/cache/v1/kv/a")).toBeUndefined();
});
