// No way of logging a HaloDecodeError shows the value, whichever codec and call have failed. A HaloBatchError
// does not show the values of the operations that have succeeded either.

import { format, inspect } from "node:util";
import { describe, expect, test } from "vitest";
import { type Codec, type Halo, HaloBatchError, HaloDecodeError, json, op, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const SECRET = "s3cr3t";
/** The value as text, and its first bytes as a list or as an object. */
const SHOWN = /s3cr3t|115,\s*51,\s*99|"\d":115/;

/** Throws what `thrown` makes of the value. */
function throwing(thrown: (value: string) => unknown): Codec<unknown> {
  return {
    ...json,
    decode(found) {
      throw thrown(text.decode(found, text.contentType));
    },
  };
}

function logsOf(error: unknown): string[] {
  if (!(error instanceof Error)) return [];
  const own = Object.getOwnPropertyNames(error).map((name) => [name, Reflect.get(error, name)]);
  return [
    inspect(error, { depth: null, showHidden: true }),
    format("%o %s", error, error),
    JSON.stringify(error),
    JSON.stringify(Object.fromEntries(own)),
    ...logsOf(error.cause),
  ];
}

describe.for<[string, Codec<unknown>, string]>([
  ["JSON", json, "SyntaxError"],
  ["a codec that quotes the value", throwing((value) => new RangeError(`unexpected ${value}`)), "RangeError"],
  ["a codec whose error has the value", throwing((input) => Object.assign(new Error("no"), { input })), "Error"],
  ["a codec that throws the value", throwing((value) => value), "Error"],
  ["a codec that throws a plain object", throwing((name) => ({ name })), "Error"],
])("with %s", ([, codec, name]) => {
  test.for<[string, (halo: Halo) => Promise<unknown>]>([
    ["get", (halo) => halo.get("k", codec)],
    ["getAndDelete", (halo) => halo.getAndDelete("k", codec)],
    ["getMany", (halo) => halo.getMany(["k"], codec)],
    ["a batch", (halo) => halo.batch([op.get("k", codec)])],
    ["a scan", async (halo) => (await halo.scanPage({ values: codec })).items[0]?.error],
    ["a transaction", async (halo) => (await halo.transaction({ onSuccess: [op.get("k", codec)] })).results[0]],
  ])("the error of %s has the bytes, and no log shows them", async ([, call]) => {
    const halo = createTestHalo();
    await halo.set("k", SECRET, text);
    const error = (await call(halo).catch((thrown) => thrown)) as Error;
    expect(logsOf(error).join()).not.toMatch(SHOWN);
    const decodeError = (error instanceof HaloDecodeError ? error : error.cause) as HaloDecodeError;
    expect(new TextDecoder().decode(decodeError.bytes)).toBe(SECRET);
    expect(decodeError.cause).toMatchObject({ name, message: expect.stringContaining("error.bytes") });
  });
});

test("a HaloBatchError has the results of all operations, and no log shows them", async () => {
  const halo = createTestHalo();
  await halo.set("good", SECRET);
  await halo.set("bad", "no JSON", text);
  const error = (await halo.batch([op.get("good"), op.get("bad")]).catch((thrown) => thrown)) as HaloBatchError;
  expect(error).toBeInstanceOf(HaloBatchError);
  expect(logsOf(error).join()).not.toMatch(SHOWN);
  expect(inspect(error)).toContain("1 of 2 operations failed");
  const { slug, cause, results } = error;
  expect(slug).toBe("undecodable");
  expect(results).toMatchObject([{ ok: true }, { ok: false, error: cause }]);
  expect(JSON.stringify(results)).toContain(SECRET);
});

test("the error advises another codec only if the value has another content type", async () => {
  const halo = createTestHalo();
  const checking = throwing(() => new RangeError("no"));
  await halo.set("json", 1);
  await halo.set("text", "a", text);
  await expect(halo.get("json", checking)).rejects.toThrow("is refused by its codec");
  await expect(halo.get("text", checking)).rejects.toThrow("give its codec");
});
