// The check of an export's file in the CLI: it accepts what a cluster exports, and finds what is cut or
// altered.

import { beforeAll, describe, expect, test } from "vitest";
import { readScope, receivedSegment, type Segment, SegmentReader } from "../../../cli/shared/segments.ts";
import { NOT_TEXT } from "../../../common/file-text.ts";
import { ALL_NAMESPACES, storedKey } from "../../../common/keys/keyspace.ts";
import { exportSegment } from "../../../worker/admin/backup/exporter.ts";
import { sealedSegment } from "../../../worker/admin/backup/segment-lines.ts";
import { HARMLESS, NOT_UTF8, onWindows } from "../../support/saved-files.ts";
import { NOW_MS, StoreClient } from "../worker/store-client.ts";

const SCOPE = { cluster: "tag", namespace: ALL_NAMESPACES, prefix: "" };
let text: string;

beforeAll(async () => {
  const client = new StoreClient();
  for (let at = 0; at < 90; at++) {
    const value = new TextEncoder().encode(`ä value ${at}`);
    client.put({ key: storedKey("", `key ${at}`), value, contentType: "text/plain" });
  }
  const found = await exportSegment(
    { client, now: () => NOW_MS },
    { scope: SCOPE, cluster: "from-here", start: {}, namespaces: new Map() },
  );
  if ("status" in found) throw new Error(found.status);
  text = new TextDecoder().decode(found);
});

const lines = () => text.split(/(?<=\n)/);
const streamOf = (file: string | Uint8Array<ArrayBuffer>) => new Blob([file]).stream();

async function scanOf(file: Parameters<typeof streamOf>[0]) {
  const reader = new SegmentReader();
  const segments: Segment[] = [];
  for await (const segment of reader.segments(streamOf(file))) segments.push(segment);
  return { segments, fault: reader.fault, bytes: reader.bytes };
}

describe("a file of an export", () => {
  test("has its segments found, with their cluster and entries", async () => {
    expect(await scanOf(text)).toMatchObject({
      segments: [{ entries: 90, cluster: "from-here", begins: null, next: undefined }],
      fault: undefined,
      bytes: Buffer.byteLength(text),
    });
  });

  test("is not taken for truncated if the disk cannot be read", async () => {
    const failing = new ReadableStream({ pull: (controller) => controller.error(new Error("EIO")) });
    await expect(new SegmentReader().segments(failing).next()).rejects.toThrow("EIO");
  });

  test.each(HARMLESS)("with %s has its scope, and the lines that were exported", async (_name, save) => {
    const { segments, fault, bytes } = await scanOf(save(text));
    expect([fault, bytes]).toEqual([undefined, Buffer.byteLength(save(text))]);
    expect(Buffer.concat(segments.flatMap((each) => each.lines)).toString()).toBe(text);
    expect(await readScope(streamOf(save(text)))).toEqual(await readScope(streamOf(text)));
  });

  test.each(NOT_UTF8)("in %s is refused for its encoding", async (_name, save) => {
    expect((await scanOf(save(text.replace("from-here", "fröm-here")))).fault).toBe(`line 1 ${NOT_TEXT}`);
  });

  test("is truncated wherever its last line is cut, also with CRLF or within a character", async () => {
    const whole = onWindows(text).trimEnd();
    for (let length = whole.lastIndexOf("\n"); length < whole.length; length++)
      expect((await scanOf(whole.slice(0, length))).fault).toMatch(/truncated/);
    expect((await scanOf(Buffer.from(`${lines()[0]}{"key":"ä`).subarray(0, -1))).fault).toMatch(/truncated/);
  });

  test("is faulty if a line is nested too deeply", async () => {
    const deep = text.replace('"from-here"', `${"[".repeat(50_000)}${"]".repeat(50_000)}`);
    expect((await scanOf(deep)).fault).toBe("line 1 is nested more than 100 levels deep");
  });

  test.each([2, 100, 5_000])("is faulty if its last %i bytes are missing", async (missing) => {
    expect((await scanOf(text.slice(0, -missing))).fault).toMatch(/truncated/);
  });

  test.each([
    ["the lines after the 60th", () => lines().slice(0, 60)],
    ["its first line", () => lines().slice(1)],
    ["a line in the middle", () => lines().toSpliced(70, 1)],
  ])("is faulty without %s", async (_what, altered) => {
    expect((await scanOf(altered().join(""))).fault).toMatch(/truncated|missing/);
  });

  test("is faulty if one byte was altered, from the next digest on", async () => {
    const altered = text.replace('key 3"', 'key 4"');
    expect(altered).not.toBe(text);
    expect((await scanOf(altered)).fault).toMatch(/^line \d+ has a checksum mismatch/);
  });

  test("is faulty in its first line if its format version is newer", async () => {
    const newer = text.replace('"version":3', '"version":4');
    expect((await scanOf(newer)).fault).toBe("line 1 has format version 4; expected at most 3");
  });

  test("is faulty from the second segment on if that does not continue the first, which stays valid", async () => {
    const { segments, fault } = await scanOf(text + text);
    expect([segments.length, fault]).toEqual([1, expect.stringContaining("does not continue the previous one")]);
  });

  test("is faulty if a segment is longer than the importing cluster accepts", async () => {
    const [header = ""] = lines();
    const content = `${"x".repeat(1_000_000)}\n`;
    expect((await scanOf(header + content.repeat(5))).fault).toBe("line 6 is in a segment that is too long");
  });

  test.each(["", "\n", "{}\n", "not a file of ours", "null\n"])("is not %j", async (other) => {
    expect((await scanOf(other)).fault).toMatch(/not an export/);
  });
});

test("a received segment is refused if it begins elsewhere than requested, or ends where it begins", async () => {
  expect(await receivedSegment(streamOf(text), null)).toMatchObject({ entries: 90 });
  expect(await receivedSegment(streamOf(text), "elsewhere")).toContain("starts at another cursor");
  const end = { type: "end", cursor: null, stopped: "shard 0 does not answer" };
  const stuck = new TextDecoder().decode(await sealedSegment(text.split("\n", 1), end));
  expect(await receivedSegment(streamOf(stuck), null)).toBe("shard 0 does not answer");
  expect(await receivedSegment(streamOf(`${text}{`), null)).toContain("line 93 is incomplete");
});
