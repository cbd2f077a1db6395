// How a client of a chaos run interprets a reply.

import { describe, expect, test } from "vitest";
import { HttpReply } from "../../../../tools/load/http-reply.ts";
import { readAnswer } from "../../../chaos/reply.ts";

const FROM = "Halo-Consistency: strong\r\nHalo-Served-By: shard=2, replica=0, role=leader, term=3, index=40\r\n";

function reply(status: number, body = "", headers = ""): HttpReply {
  const lines = headers.split("\r\n").map((line) => line.split(": "));
  return new HttpReply(
    status,
    Object.fromEntries(lines.map(([name = "", value]) => [name.toLowerCase(), value])),
    Buffer.from(body),
  );
}

function problem(status: number, slug: string, headers = ""): HttpReply {
  return reply(status, JSON.stringify({ type: `/problems/${slug}` }), headers);
}

describe("an answer", () => {
  test("to a read is its value, with where it came from", () => {
    const answered = reply(200, "v1", `${FROM}ETag: "17"\r\n`);
    expect(readAnswer("read", answered)).toEqual({
      answer: {
        outcome: "ok",
        result: "v1",
        met: "strong",
        shard: 2,
        replica: 0,
        term: 3,
        index: 40,
        version: 17,
      },
      isUnexpected: false,
    });
  });

  test.each([
    ["read", problem(404, "not-found"), "ok", null],
    ["write", reply(201), "ok", "created"],
    ["write", reply(204), "ok", "replaced"],
    ["cas", reply(204), "ok", "swapped"],
    ["delete", reply(204, "", "Halo-Existed: true\r\n"), "ok", "deleted"],
    ["delete", reply(204, "", "Halo-Existed: false\r\n"), "ok", "absent"],
    ["cas", problem(412, "precondition-failed", 'ETag: "3"\r\n'), "fail", "mismatch"],
    ["cas", problem(412, "precondition-failed"), "fail", "absent"],
    ["write", problem(503, "unavailable"), "fail", "unavailable"],
    ["read", problem(503, "overloaded"), "fail", "overloaded"],
    ["write", problem(503, "unknown-outcome"), "unknown", "unknown-outcome"],
  ] as const)("to a %s is taken for what it says (%#)", (op, answered, outcome, result) => {
    expect(readAnswer(op, answered)).toMatchObject({ answer: { outcome, result }, isUnexpected: false });
  });

  test.each([
    ["refused", "fail"],
    ["timeout", "unknown"],
    ["broken", "unknown"],
  ] as const)("that does not come because the connection is %s leaves a write %s", (reason, outcome) => {
    const { answer } = readAnswer("write", { kind: "failure", reason, detail: "" });
    expect(answer).toEqual({ outcome, result: reason });
  });

  test.each([
    ["write", problem(500, "internal"), "unknown"],
    ["write", problem(412, "precondition-failed"), "unknown"],
    ["write", problem(404, "not-found"), "unknown"],
    ["read", problem(400, "malformed-key"), "fail"],
    ["read", problem(503, "unknown-outcome"), "fail"],
  ] as const)("that no fault explains is said to be unexpected (%#)", (op, answered, outcome) => {
    expect(readAnswer(op, answered)).toMatchObject({ answer: { outcome }, isUnexpected: true });
  });
});
