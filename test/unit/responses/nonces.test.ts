// A response whose own policy names a nonce, in `cache.fetch`. The proxy and the middleware share these rules.

import { describe, expect, test, vi } from "vitest";
import { FRESH, Site, stopDate } from "./site.ts";

stopDate();

const policyOf = (nonce: string, more = "") => `script-src 'nonce-${nonce}'${more}`;

describe.for(["Content-Security-Policy", "Content-Security-Policy-Report-Only"])("%s", (name) => {
  function siteOf(bodyOf: (nonce: string) => string, headers: Record<string, string> = {}) {
    const site = new Site();
    site.origin = (request) => {
      const nonce = `Zq${site.asked.length}`;
      const policy = policyOf(nonce, ` cdn${site.asked.length}.test`);
      const status = request.headers.has("If-None-Match") ? 304 : 200;
      const all = { ...FRESH, ETag: '"a"', "Content-Type": "text/html", ...headers, [name]: policy };
      return new Response(status === 304 ? null : bodyOf(nonce), { status, headers: all });
    };
    return site;
  }

  test("a body that contains it is not stored", async () => {
    const site = siteOf((nonce) => `<script nonce="${nonce}">`);
    for (const count of [1, 2, 3]) expect((await site.visit()).body).toBe(`<script nonce="Zq${count}">`);
    expect((await site.visit()).note).toContain("detail=nonce");
  });

  test("Halo does not confirm a copy that has an earlier one", async () => {
    const site = siteOf((nonce) => `<script nonce="${nonce}">`);
    expect((await site.visit({ headers: { "If-None-Match": '"a"' } })).status).toBe(200);
  });

  test.for([
    ["text/html", 2],
    ["application/json", 1],
  ] as const)("an encoded body of the type %s takes %i loads", async ([type, loads]) => {
    const site = siteOf(() => "encoded", { "Content-Encoding": "x-own", "Content-Type": type });
    for (let round = 0; round < 2; round++) await site.visit();
    expect(site.asked).toHaveLength(loads);
  });

  test("any other body is stored, and a 304 updates its policy except for the nonce", async () => {
    const site = siteOf(() => "<p>Tea</p>");
    await site.visit();
    vi.setSystemTime(Date.now() + 61_000);
    await site.halo.purge({ all: true, soft: true });
    for (const note of ["fwd-status=304", "hit"]) {
      const reply = await site.visit();
      expect([reply.headers.get(name), reply.note]).toEqual([
        policyOf("Zq1", " cdn2.test"),
        expect.stringContaining(note),
      ]);
    }
  });
});
