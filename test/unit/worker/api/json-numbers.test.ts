// A number in `{"json": …}` keeps its value. The other fields of a body are parsed as doubles.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { TransactionMutation } from "../../../../durable/wire/commands.ts";
import { JSON_DEPTH_MAX, JSON_MEMBERS_MAX } from "../../../../worker/http/json-shape.ts";
import { JSON_BODY_BYTES_MAX } from "../../../../worker/v1/schemas/request-body.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { from } from "../fake-world.ts";

const ID = "1234567890123456789";
const text = (bytes: Uint8Array | undefined) => new TextDecoder().decode(bytes);
const set = (value: string, more = "") => `{"then":[{"op":"set","key":"k","value":${value}${more}}]}`;

/** An edge that records each transaction, and the memory that was reserved when it was sent. */
function edge() {
  const { call, port, budget } = setUp();
  const sent: { mutation: TransactionMutation; reservedBytes: number }[] = [];
  port.onWrite = (_, { mutation }) => {
    if (mutation.kind === "transaction") sent.push({ mutation, reservedBytes: budget.bytes });
    return { status: "ok", outcome: { kind: "transaction", succeeded: true, results: [] }, from: from(0), clockMs: 0 };
  };
  const post = (body: string) => call("POST", "/v1/transactions", {}, body);
  const send = async (body: string) => {
    expect(await (await post(body)).json()).toEqual({ succeeded: true, results: [] });
    return sent.pop() as (typeof sent)[number];
  };
  const stored = async (json: string, name = "json") => {
    const [put] = (await send(set(`{"${name}":${json}}`))).mutation.onSuccess;
    return put?.kind === "put" ? text(put.value) : "";
  };
  return { post, send, stored };
}

/** Returns a text that is the same for two JSON numbers only if they have the same sign and value. */
function exactly(number: string): string {
  const [, sign, whole, fraction = "", exponent = "0"] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(number) ?? [];
  let [digits, power] = [BigInt(`${whole}${fraction}`), Number(exponent) - fraction.length];
  for (; digits !== 0n && digits % 10n === 0n; power++) digits /= 10n;
  return digits === 0n ? `${sign}0` : `${sign}${digits}e${power}`;
}

describe("a number in a JSON value", () => {
  test.for([
    ID,
    "9007199254740993",
    "-9223372036854775808",
    "1000000000000000000000000",
    "1.123456789012345678",
    "0.10000000000000001",
    "12345678.90123456789E+3",
    "1e-400",
    "4e-324",
    "-0",
    "-0.0",
  ])("is stored as it was written if a double would change it: %s", async (number) => {
    const { stored } = edge();
    expect(await stored(number)).toBe(number);
    expect(await stored(`{"€": [1.0, {"json":\r\n\t ${number}}]}`)).toBe(`{"€":[1,{"json":${number}}]}`);
  });

  test.for([
    ["1.0", "1"],
    ["1E2", "100"],
    ["-0.50", "-0.5"],
    ["0e-400", "0"],
    ["1.500000000000000000000000000000", "1.5"],
    ["1.2345678901234568e-05", "0.000012345678901234568"],
  ] as const)("is otherwise stored as JavaScript writes it, whatever is beside it: %s", async ([number, written]) => {
    const { stored } = edge();
    expect([await stored(number), await stored(`[${number},${ID}]`)]).toEqual([written, `[${written},${ID}]`]);
  });

  test("keeps its value, whatever its digits and its exponent are", async () => {
    const { stored } = edge();
    const numbers = fc.stringMatching(/^-?(0|[1-9]\d{0,20})(\.\d{1,20})?([eE](\+?\d{1,2}|-[0-4]?\d{1,2}))?$/, {
      size: "medium",
    });
    await fc.assert(
      fc.asyncProperty(numbers, async (number) => {
        expect(exactly(await stored(number))).toBe(exactly(number));
      }),
    );
  });

  test("keeps its value under any name, and the last of two equal names counts", async () => {
    const { stored } = edge();
    expect(await stored(ID, "\\u006ason")).toBe(ID);
    const unusual = `{"__proto__":${ID},"rawJSON":"1","toJSON":${ID},"":"${ID}"}`;
    expect(await stored(unusual)).toBe(unusual);
    expect(await stored(`{"a":1234567890123456788,"a":${ID}}`)).toBe(`{"a":${ID}}`);
  });

  test("keeps its value in a comparison, a condition and an append", async () => {
    const [ifValue, value] = [`"key":"k","ifValue":{"json":${ID}}`, `"value":{"json":${ID}}`];
    const { mutation } = await edge().send(`{"compare":[{${ifValue}}],"else":[{"op":"append",${ifValue},${value}}]}`);
    const bytes = new TextEncoder().encode(ID);
    expect(mutation).toMatchObject({ compare: [{ ifValue: bytes }], onFailure: [{ ifValue: bytes, value: bytes }] });
  });

  test("keeps its value at the deepest nesting, and deeper nesting is refused before it is parsed", async () => {
    const { post, stored } = edge();
    const nested = (depth: number) => `${"[".repeat(depth)}${ID}${"]".repeat(depth)}`;
    expect(await stored(nested(JSON_DEPTH_MAX - 4))).toBe(nested(JSON_DEPTH_MAX - 4));
    expect((await problemOf(await post(set(`{"json":[${ID},${nested(50_000)}]}`)))).detail).toMatch("levels deep");
  });

  test.for([
    ["1e400", "too large"],
    [`-${"9".repeat(400)}`, "too large"],
    [`0${ID}`, "not JSON"],
    [`${ID}e`, "not JSON"],
  ] as const)("is refused if it is malformed, or beyond the range of a double: %#", async ([number, detail]) => {
    expect((await problemOf(await edge().post(set(`{"json":[${ID},${number}]}`)))).detail).toMatch(detail);
  });

  test("needs more memory only if a double would change it, and still fits in the largest body", async () => {
    const { send } = edge();
    const reserved = async (first: string) => {
      const body = set(`{"json":[${first}${",0".repeat(JSON_MEMBERS_MAX - 20)}]}`).padEnd(JSON_BODY_BYTES_MAX);
      return (await send(body)).reservedBytes;
    };
    expect(await reserved(ID)).toBeGreaterThan((await reserved(`0.30000000000000004,"${ID}"`)) + 4_000_000);
  });
});

describe("a number in another field", () => {
  test("is rounded to a double, also beside a value that keeps its digits", async () => {
    const { mutation } = await edge().send(set(`{"json":${ID}}`, ',"ttlMs":1000.00000000000000001'));
    expect(mutation.onSuccess).toMatchObject([{ ttlMs: 1_000, value: new TextEncoder().encode(ID) }]);
  });

  test.for([
    [set('{"json":1}', `,"sourceVersion":${ID}`), /^then\[0\]\.sourceVersion: Too big/],
    [set(`{"text":${ID}}`), /expected string, received number/],
    [set(ID), /expected an object such as/],
    [ID, /expected object, received number/],
  ] as const)("is refused as the number that it is: %s", async ([body, detail]) => {
    expect((await problemOf(await edge().post(body))).detail).toMatch(detail);
  });
});
