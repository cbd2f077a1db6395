// What the proxy tells the origin about the client, and how it rewrites the origin's address in responses.

import { describe, expect, test } from "vitest";
import { sharedRequest } from "../../../client/responses/rules/forwarding.ts";
import { parseAddressRange } from "../../../settings/address-range.ts";
import { type Peer, setForwarded } from "../../../worker/proxy/forwarded.ts";
import { REWRITES } from "../../../worker/proxy/rewrite.ts";

const TRUSTED = ["10.0.0.0/8", "fd00::/8"].flatMap((range) => parseAddressRange(range) ?? []);
const CLAIMS = {
  "x-forwarded-for": "192.0.2.66, 203.0.113.9:4711, 10.1.1.1",
  "x-forwarded-host": "shop.test",
  "x-forwarded-proto": "https",
  "x-forwarded-user": "ann",
  "cf-connecting-ip": "192.0.2.66",
  x_forwarded_for: "192.0.2.66",
  forwarded: "for=192.0.2.66",
};

function forwarded(headers: Record<string, string>, peer: Peer | undefined, url = "http://site.test:8080/") {
  const fields = new Map(Object.entries(headers));
  return setForwarded(fields, new URL(url), peer, TRUSTED) && Object.fromEntries(fields);
}

describe("forwarding headers", () => {
  test("describe the connection, whatever the client claims", () => {
    expect(forwarded(CLAIMS, { clientIp: "[::ffff:198.51.100.1]:5000" })).toEqual({
      forwarded: 'for=198.51.100.1;host="site.test:8080";proto=http',
      "x-forwarded-for": "198.51.100.1",
      "x-forwarded-host": "site.test:8080",
      "x-forwarded-port": "8080",
      "x-forwarded-proto": "http",
      "x-real-ip": "198.51.100.1",
    });
  });

  test("have Cloudflare's address of the client, and none in an unknown runtime", () => {
    const headers = { "cf-connecting-ip": "2001:db8::1" };
    expect(forwarded(headers, {}, "https://a.test")?.forwarded).toBe('for="[2001:db8::1]";host="a.test";proto=https');
    expect(forwarded(headers, undefined)).not.toHaveProperty("x-forwarded-for");
  });

  test.for(["10.2.3.4:80", "[::ffff:10.2.3.4]:80", "[fd00::1]:80"])("come from the trusted proxy %s", (clientIp) => {
    expect(forwarded(CLAIMS, { clientIp })).toMatchObject({
      forwarded: 'for=203.0.113.9;host="shop.test";proto=https',
      "x-forwarded-port": "443",
      "x-forwarded-user": "ann",
    });
  });

  test("contain no malformed host or address of a trusted proxy", () => {
    const peer = { clientIp: "10.0.0.1:80" };
    for (const host of ['a";for=b', "a/b", "a@b", "a:99999"])
      expect(forwarded({ "x-forwarded-host": host }, peer)).toBeUndefined();
    expect(forwarded({ "x-forwarded-for": "1.1.1.1, a;host=b" }, peer)).not.toHaveProperty("x-forwarded-for");
  });

  test("of a trusted proxy pass even if their name begins like one that Halo sets", () => {
    const added = { "x-forwarded-hostname": "a", "x-forwarded-format": "b", "x-forwarded-portal": "c" };
    expect(forwarded(added, { clientIp: "10.0.0.1:80" })).toMatchObject(added);
  });

  test("do not take a malformed hop for the trusted proxy that it names in brackets", () => {
    const headers = { "x-forwarded-for": "192.0.2.66, a[10.1.1.1]" };
    expect(forwarded(headers, { clientIp: "10.0.0.1:80" })).not.toHaveProperty("x-forwarded-for");
  });

  test("cannot be removed through Connection", () => {
    expect(forwarded({ connection: "close, X-Forwarded-For" }, {})?.connection).toBe("close");
  });

  test("lose only the address if the response may be stored", () => {
    const fields = new Map(Object.entries(forwarded({}, { clientIp: "[2001:db8::1]:1" }) ?? {}));
    expect(Object.fromEntries(sharedRequest({ url: "", ownUrl: "", fields, policy: {} }).fields)).toEqual(
      forwarded({}, undefined),
    );
  });
});

describe("the origin's address", () => {
  const rewrite = (name: string, value: string, origin = "https://app.host.test", site = "http://www.site.test") =>
    REWRITES[name]?.(value, { origin: new URL(origin), site: new URL(site), target: "/asked" });

  test.for([
    "https://app.host.test/a?b#c",
    "http://app.host.test/a?b#c",
    "HTTPS://APP.Host.test:443/a?b#c",
    "http://app.host.test:443/a?b#c",
    "https://user@app.host.test./a?b#c",
    "//app.host.test/a?b#c",
    "\\\\app.host.test\\a?b#c",
    "http://www.site.test/a?b#c",
  ])("becomes relative in %s", (url) => {
    for (const name of ["location", "content-location"]) expect(rewrite(name, url)).toBe("/a?b#c");
    expect(rewrite("link", `<${url}>; rel=next, </d>`)).toBe("</a?b#c>; rel=next, </d>");
    for (const form of ["0;url=@", "5; URL = '@'", '1.5, "@"', "0 @"])
      expect(rewrite("refresh", form.replace("@", url))).toBe(form.replace("@", "/a?b#c"));
  });

  test.for(["a/b", "?a", "https://app.host.test.evil.test/", "https://app.host.test:8443/", "https://www.site.test/"])(
    "is not in %s",
    (url) => expect(rewrite("location", url)).toBe(url),
  );

  test("with a path of two slashes does not become another host", () => {
    const location = rewrite("location", "https://app.host.test//evil.test/") ?? "";
    expect(new URL(location, "https://www.site.test").href).toBe("https://www.site.test//evil.test/");
  });

  test("keeps its scheme in a redirect from http to https", () => {
    expect(rewrite("location", "https://app.host.test/asked")).toBe("https://www.site.test/asked");
    expect(rewrite("location", "https://app:3000/a", "http://app:3000")).toBe("https://www.site.test/a");
  });

  test("is removed from a cookie, unless its Domain covers the site too", () => {
    for (const domain of ["; Domain=app.host.test", ";domain = .HOST.test ", '; Domain="app.host.test:443"'])
      expect(rewrite("set-cookie", `domain=host.test${domain}; Path=/`)).toBe("domain=host.test; Path=/");
    for (const cookie of ["a=b; Domain=site.test", "a=b; Domain=st.test"])
      expect(rewrite("set-cookie", cookie)).toBe(cookie);
    expect(rewrite("set-cookie", "a=b; Domain=site.test", "https://app.site.test")).toBe("a=b; Domain=site.test");
  });
});
