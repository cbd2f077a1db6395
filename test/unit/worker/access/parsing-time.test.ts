// The time to parse a request or a response grows only linearly with its length. Otherwise one request could block all
// others of its isolate.
//
// Each input is so long that a quadratic parser needs minutes, whereas a linear one needs milliseconds. So the deadline
// does not depend on the speed of the machine.

import { runInNewContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { parseCacheControl, parseTargeted } from "../../../../client/responses/rules/directives.ts";
import {
  acceptedCodings,
  selectingFields,
  sharedRequest,
  variantText,
} from "../../../../client/responses/rules/forwarding.ts";
import { differingIn } from "../../../../client/responses/rules/miss-cause.ts";
import { parseMaxStaleMs, splitList } from "../../../../common/http/cache-control.ts";
import { parseIfNoneMatch } from "../../../../common/http/conditional.ts";
import { parseTags, tagsOf } from "../../../../common/http/tags.ts";
import { limitKey, systemKey } from "../../../../common/keys/keyspace.ts";
import { TAG_CHARS_MAX } from "../../../../common/keys/limits.ts";
import { isQuotaError } from "../../../../common/plan-limits.ts";
import { accountedBytes } from "../../../../durable/store/model/sizes.ts";
import { parseAddress } from "../../../../settings/address-range.ts";
import { requestUrl } from "../../../../tools/container/request-url.ts";
import { parseUrgency } from "../../../../worker/http/priority.ts";
import { MissCounter } from "../../../../worker/proxy/miss-report.ts";
import { REWRITES } from "../../../../worker/proxy/rewrite.ts";
import { ruleFor } from "../../../../worker/proxy/routing.ts";

const DEADLINE_MS = 20_000;

/** Runs `parse`, and throws at the deadline. A test's own timeout cannot interrupt synchronous code. */
function inTime(parse: () => unknown): unknown {
  return runInNewContext("parse()", { parse }, { timeout: DEADLINE_MS });
}

const run = (unit: string, chars = 2_000_000) => unit.repeat(chars / unit.length);
const SPACES = run(" \t");
/** A character that `.` does not match. workerd decodes headers as UTF-8, so a header can contain it. */
const LINE_SEPARATOR = "\u2028";

const ADDRESSES = { origin: new URL("http://origin.test"), site: new URL("https://site.test"), target: "/" };
const rewritten = (name: string, value: string) => REWRITES[name]?.(value, ADDRESSES);
const isKept = (name: string, value: string) => rewritten(name, value) === value;
const codingsOf = (value: string) => acceptedCodings(new Map([["accept-encoding", value]]));
const selectorOf = (fields: Map<string, string>) => ({ url: "/", ownUrl: "/", fields, policy: {} });
const forwardedOf = (value: string) =>
  sharedRequest(selectorOf(new Map([["forwarded", value]]))).fields.get("forwarded");

function counterBytes(name: string): number {
  const key = limitKey({ key: systemKey("limit", "", name), limit: 5, windowMs: 1_000, algorithm: "sliding_window" });
  return accountedBytes({ key, contentType: "", value: new Uint8Array(0) } as never) - name.length;
}

describe("a long input is parsed in linear time", () => {
  test.each<[string, () => unknown, unknown]>([
    ["Cache-Control of the API", () => parseMaxStaleMs(`a${SPACES}b`).ok, false],
    ["Cache-Control of a response", () => parseCacheControl(`${SPACES}a${SPACES}b`), undefined],
    ["CDN-Cache-Control", () => parseTargeted(`a;${run(" ")}b${SPACES}c`), undefined],
    ["Accept-Encoding", () => codingsOf(`br${SPACES}x, gzip${SPACES};${SPACES}q=1`), "gzip"],
    ["Forwarded", () => forwardedOf(`for=a;${SPACES}b`)?.length, SPACES.length + 1],
    ["If-None-Match", () => parseIfNoneMatch(`"1"${SPACES}x`).ok, false],
    ["Priority", () => parseUrgency(`u=1${SPACES}x,${SPACES}u=2`), 2],
    [
      "a tag of combining marks",
      () => parseTags(`a${run("\u0301", 400_000)}${run("\u0323", 400_000)}`, null).ok,
      false,
    ],
    ["a display string without its end", () => parseTags(`${SPACES}b,%"${run("a ")}`, null).ok, false],
    ["an address", () => parseAddress(`${run("1:")}1`), undefined],
    ["a path", () => ruleFor(`/%${run("25")}`).bypass, undefined],
    ["a request target", () => requestUrl(`http://${run("!")}/${LINE_SEPARATOR}`, null), undefined],
    ["the name of a rate limit", () => counterBytes(run("1")), counterBytes("a")],
    ["differs in Cache-Status", () => differingIn(`${run('; differs="a"', 4e6)}, Halo; differs="b"`), ["b"]],
    ["a hit in Cache-Status", () => new MissCounter().count(`${run("Halo; hit", 4e6)}, Halo; fwd=miss`, 0), []],
    ["Refresh", () => isKept("refresh", `1${SPACES}x${LINE_SEPARATOR}x`), true],
    ["Link", () => isKept("link", `${run("<")}${SPACES}`), true],
    ["the domain of a cookie", () => isKept("set-cookie", `a=b;${SPACES}; Domain=a${run('. "')}b`), true],
    ["an error message", () => isQuotaError(run("Exceeded allowed ", 4e6)), false],
  ])("%s", (_, parse, expected) => {
    expect(inTime(parse)).toEqual(expected);
  });

  test("many request headers and a long Vary", () => {
    const namesWith = (prefix: string) => Array.from({ length: 100_000 }, (_, at) => `${prefix}${100_000 + at}`);
    const fields = new Map(namesWith("sec-ch-a").map((name) => [name, "1"]));
    const vary = namesWith("sec-ch-b");
    expect(inTime(() => variantText(fields, vary, undefined))).toBe("");
    expect(inTime(() => selectingFields(fields, vary, {}).size)).toBe(fields.size);
    expect(inTime(() => sharedRequest(selectorOf(fields), vary).fields.size)).toBe(0);
  });
});

describe("an ordinary input keeps its meaning", () => {
  test("only spaces and tabs around a list element are optional whitespace", () => {
    expect(splitList(' \ta \t,, b="x ,y" ,c d\t')).toEqual(["a", 'b="x ,y"', "c d"]);
    expect(splitList("\u00a0a,b\v,\ufeffc")).toEqual(["\u00a0a", "b\v", "\ufeffc"]);
  });

  test("a content coding may have spaces before its weight", () => {
    expect(codingsOf("zstd, gzip \t; q=0.5, br ;q=0, deflate x")).toBe("gzip, zstd");
  });

  test.each([" .Origin.test. ", '"origin.test:8080"', "origin.test:80. "])(
    "the cookie domain %j is removed",
    (domain) => {
      expect(rewritten("set-cookie", `a=b; Domain=${domain}; Secure`)).toBe("a=b; Secure");
    },
  );

  test("the longest tag is composed from its longest decomposed form", () => {
    const tag = "\u1f82".repeat(TAG_CHARS_MAX);
    expect(tag.normalize("NFD")).toHaveLength(4 * TAG_CHARS_MAX);
    expect(tagsOf([tag.normalize("NFD")])).toEqual([tag]);
  });
});
