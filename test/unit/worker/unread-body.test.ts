// A refusal must leave after the body that it refuses. Otherwise the client sees a broken pipe.
// test/cluster/refusals.test.ts shows that real clients then get it.

import { describe, expect, test } from "vitest";
import { DISCARDED_BYTES_MAX, DISCARDING_MS_MAX, LARGE_BUFFERS_MAX } from "../../../worker/router/unread-body.ts";
import { passUntil } from "../../support/fake-time.ts";
import { endlessBody, setUp } from "./fake-edge.ts";

const PIECES_AHEAD = 3 * 65_536;

/** A body of this many bytes. `isRead`: whether it was read to its end. */
function bodyOf(bytes: number) {
  const seen = { isRead: false };
  const stream = new ReadableStream({
    type: "bytes",
    start: (controller) => controller.enqueue(new Uint8Array(bytes)),
    pull(controller) {
      seen.isRead = true;
      controller.close();
      controller.byobRequest?.respond(0);
    },
  });
  return { stream, seen };
}

describe("a reply to a request whose body was not read", () => {
  test.each([
    ["of a wrong token", 401, "PUT", "/v1/kv/k", { Authorization: "Bearer wrong" }],
    ["of a header that is not acceptable", 400, "PUT", "/v1/kv/k", { "Halo-Consistency": "fast" }],
    ["of a coding that would be lost", 415, "PUT", "/v1/kv/k", { "Content-Encoding": "gzip" }],
    ["of an announced length", 413, "PUT", "/v1/kv/k", { "Content-Length": "99000000" }],
    ["of a method that means nothing", 405, "POST", "/v1/kv/k", {}],
    ["of an unknown path", 404, "POST", "/v1/nothing", {}],
  ])("because %s (%i) leaves once the body is read", async (_, status, method, path, headers) => {
    const { stream, seen } = bodyOf(200_000);
    const reply = await setUp().call(method, path, headers, stream);
    expect([reply.status, seen.isRead]).toEqual([status, true]);
  });

  test("leaves at once if the client waits for leave to send it", async () => {
    const { stream, taken } = endlessBody();
    const reply = await setUp().call(
      "PUT",
      "/v1/kv/k",
      { Expect: "100-Continue", "Content-Length": "99000000" },
      stream,
    );
    expect(reply.status).toBe(413);
    expect(taken.bytes).toBeLessThanOrEqual(PIECES_AHEAD);
  });

  test("leaves after a limited number of bytes of a body without end", async () => {
    const { stream, taken } = endlessBody();
    const reply = await setUp().call("PUT", "/v1/kv/k", { Authorization: "Bearer wrong" }, stream);
    expect(reply.status).toBe(401);
    expect(taken.bytes).toBeGreaterThan(DISCARDED_BYTES_MAX);
    expect(taken.bytes).toBeLessThanOrEqual(DISCARDED_BYTES_MAX + PIECES_AHEAD);
  });

  test("leaves after a limited time if the body stops arriving", async () => {
    const { call, clock } = setUp();
    const stalled = new ReadableStream({ type: "bytes", start: (controller) => controller.enqueue(new Uint8Array(1)) });
    const reply = call("PUT", "/v1/kv/k", { Authorization: "Bearer wrong" }, stalled);
    await clock.pass(DISCARDING_MS_MAX);
    expect((await reply).status).toBe(401);
    expect(clock.pending).toBe(0);
  });

  test("gets a large buffer only while few others hold one", async () => {
    const { call, clock } = setUp();
    const sizes: (number | undefined)[] = [];
    const refuseStalled = () => {
      const pull = ({ byobRequest }: ReadableByteStreamController) => void sizes.push(byobRequest?.view?.byteLength);
      return call("PUT", "/v1/kv/k", { Authorization: "Bearer wrong" }, new ReadableStream({ type: "bytes", pull }));
    };
    for (const _round of [1, 2]) {
      const replies = Array.from({ length: 100 }, refuseStalled);
      await passUntil(() => sizes.length === 100);
      expect(sizes.splice(0).filter((size) => size !== 4_096)).toHaveLength(LARGE_BUFFERS_MAX);
      await clock.pass(DISCARDING_MS_MAX);
      await Promise.all(replies);
    }
  });
});
