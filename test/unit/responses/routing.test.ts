// Which requests the proxy takes, and under which rule.

import { expect, test } from "vitest";
import { ROUTES } from "../../../worker/admin/routes/all-routes.ts";
import { ownerOf, ruleFor } from "../../../worker/proxy/routing.ts";

test("on a shared host, every route stays Halo's, and the console is closed", () => {
  for (const { path } of ROUTES) expect(ownerOf("a.test", path, [])).toBe("halo");
  for (const path of ["/", "/admin/", "/v10", "/consoles"]) expect(ownerOf("a.test", path, [])).toBe("origin");
  for (const path of ["/console", "/console/app.js"]) expect(ownerOf("a.test", path, []), path).toBe("closed");
});

test.for(["/", "/v1/kv/a", "/console"])("with HALO_ORIGIN_HOSTS, the host alone decides about %s", (path) => {
  expect(["a.test", "b.test"].map((host) => ownerOf(host, path, ["a.test"]))).toEqual(["origin", "halo"]);
});

test("the first rule that matches applies, unless the origin may read another path", () => {
  const rules = [{ path: "/a/b" }, { path: "/a/*" }];
  const found = ["/a/b", "/a/bc", "/a/[...slug].js", "/b"].map((path) => ruleFor(path, rules));
  expect(found).toEqual([rules[0], rules[1], rules[1], { path: "/*" }]);
  for (const path of ["/a/..%2Fme", "/a/%2e%2E%5cme", "/a/..;/me", "/a/%252e%252e/me"])
    expect(ruleFor(path, rules).bypass).toBe(true);
});

test("another spelling of a path does not escape its rule", () => {
  const rest = { path: "/*", ttlMs: 60_000 };
  const rules = [{ path: "/account/*", bypass: true }, rest];
  for (const path of ["/%61ccount/me", "//account/me", "/Account/me", "/account%2Fme", "/account;a=b/me"])
    expect(ruleFor(path, rules).bypass, path).toBe(true);
  expect(ruleFor("/News/a%20b", rules)).toBe(rest);
});

test("neither a hidden dot nor a final slash lets a path escape its rule", () => {
  const rest = { path: "/*", ttlMs: 60_000 };
  const rules = [{ path: "/account/*", bypass: true }, { path: "/me", bypass: true }, rest];
  for (const path of ["/.%2Faccount/me", "/.;/account/me", "/me/", "/me%2F."])
    expect(ruleFor(path, rules).bypass, path).toBe(true);
  for (const path of ["/", "/news/", "/.well-known/me", "/me/news"]) expect(ruleFor(path, rules), path).toBe(rest);
});
