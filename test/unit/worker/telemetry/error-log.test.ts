import { expect, test } from "vitest";
import { ExpectedError } from "../../../../common/expected-error.ts";
import { detailsOf, isExpected, referencedErrorId } from "../../../../common/telemetry/error-details.ts";
import { ERROR_WINDOW_MS, ERRORS_PER_WINDOW_MAX, ErrorLog, redacted } from "../../../../common/telemetry/error-log.ts";
import { ObjectTimers } from "../../../../common/time/object-timers.ts";
import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";

function setUp() {
  const events: object[] = [];
  const clock = { nowMs: 0 };
  const errors = new ErrorLog(
    (_, fields = {}) => events.push(fields),
    () => clock.nowMs,
  );
  return { events, clock, errors };
}

test.each<[string, unknown]>([
  ["a message", new TypeError("s3cret")],
  ["a message that looks like frames", new TypeError("x\n    at s3cret (a.js:1:1)")],
  ["a message that occurs in the name", new TypeError("Error")],
  ["a replaced message", Object.assign(new Error("x\ns3cret"), { message: "other" })],
  ["a name", Object.assign(new Error(), { name: "key s3cret" })],
  ["a cause", new Error("outer", { cause: new RangeError("s3cret") })],
  ["a thrown string", "s3cret"],
  ["a thrown object", { name: "s3cret", stack: "\n    at s3cret" }],
  ["null", null],
])("neither the event nor the rethrown error quotes %s", (_, error) => {
  const { events, errors } = setUp();
  const id = errors.record(error, { operation: "test" });
  const thrown = redacted(error, id);
  expect(JSON.stringify([events, thrown.stack])).not.toContain("s3cret");
  expect([events.length, referencedErrorId(thrown)]).toEqual([1, id]);
  if (error instanceof Error) expect(detailsOf(thrown).frames[0]).toContain("error-log.test.ts");
});

test("an error that passes several handlers is logged by the first", () => {
  const { events, errors } = setUp();
  const error = new TypeError();
  const id = errors.record(error, { operation: "inner" });
  const again = [error, new Error(redacted(error, id).message)].map((each) =>
    errors.record(each, { operation: "outer" }),
  );
  expect([again, events.length]).toEqual([[id, id], 1]);
});

test("a flood of different errors is limited, and the next event counts the rest", () => {
  const { events, clock, errors } = setUp();
  for (let shard = 0; shard < ERRORS_PER_WINDOW_MAX + 7; shard++) errors.record(null, { operation: "test", shard });
  expect(events).toHaveLength(ERRORS_PER_WINDOW_MAX);
  clock.nowMs += ERROR_WINDOW_MS;
  errors.record(null, { operation: "test" });
  expect(events.at(-1)).toMatchObject({ suppressed: 7 });
});

test("errors that callers recognize keep their message", () => {
  const { connectionLost, codeUpdated } = PLATFORM_ERRORS;
  const texts = [connectionLost, codeUpdated, "database or disk is full: SQLITE_FULL", "Exceeded allowed rows written"];
  const flagged = Object.assign(new Error("internal error"), { retryable: true });
  const known = [...texts.map((text) => new Error(text)), flagged, new ExpectedError("removed")];
  expect(known.filter((error) => !isExpected(error))).toEqual([]);
  expect([new Error("other"), new TypeError("key disconnected"), "text"].filter(isExpected)).toEqual([]);
});

test("the error of a timer's callback passes the object's handler", () => {
  const callbacks: (() => void)[] = [];
  const after = (_: number, run: () => void) => {
    callbacks.push(run);
    return () => undefined;
  };
  new ObjectTimers({ now: () => 0, after }, () => new Error("mapped")).after(1, () => JSON.parse("{"));
  expect(callbacks[0]).toThrow("mapped");
});
