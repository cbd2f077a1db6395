import { describe, expect, it } from "vitest";
import { isExpected } from "../../../../common/telemetry/error-details.ts";
import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";
import { classifyTransportError, platformMessageOf } from "../../../../worker/shards/transport-errors.ts";

const withFlags = (message: string, flags: Record<string, unknown>) => Object.assign(new Error(message), flags);

const FLAGS = ["overloaded", "retryable", "durableObjectReset", "remote"] as const;
const COMBINATIONS = Array.from({ length: 2 ** FLAGS.length }, (_, bits) =>
  Object.fromEntries(FLAGS.filter((_, index) => (bits >> index) & 1).map((flag) => [flag, true])),
);
const SHED = [
  "Durable Object is overloaded. Too many requests queued.",
  "Durable Object is overloaded. Too much data queued.",
  "Durable Object is overloaded. Requests queued for too long.",
  "Durable Object is overloaded. Too many requests for the same object within a 10 second window.",
  "Your account is generating too much load on Durable Objects. Please back off and try again later.",
];
const quota = (name: string) => `Exceeded allowed ${name} in Durable Objects free tier.`;
const { objectCalls, spendingLimit, storageReset, subrequests } = PLATFORM_ERRORS;
const LISTED = [...SHED, quota("volume of requests"), quota("duration"), objectCalls, spendingLimit, subrequests];
const NOT_CONNECTED = [
  "connect(): Connection refused",
  "connection refused",
  "connect ECONNREFUSED 127.0.0.1:8787",
  'Worker "halo-weur" not found. Make sure it is running locally.',
];
const UNLISTED = [
  "",
  "Durable Object is overloaded.",
  "Durable Object's isolate exceeded its memory limit and was reset.",
  "Durable Object storage operation exceeded timeout which caused object to be reset.",
  "Durable Object reset because its code was updated.",
  "Your account is doing too many concurrent storage operations. Please back off and try again later.",
  "Network connection lost.",
  quota("rows written"),
  quota("rows read"),
  storageReset,
  'halo: no entry for "logs/connection refused"',
  'Worker "a" has failed, because the key "b" not found',
  ...[...LISTED, ...NOT_CONNECTED].map((message) => `a call of the object failed: ${message}`),
];

describe.each(COMBINATIONS)("with the flags %o", (flags) => {
  const classify = (message: string) => classifyTransportError(withFlags(message, flags));
  const neverRan = (messages: string[]) => messages.filter((message) => !classify(message).maybeDelivered);

  it("only a listed message of the platform, without a reset, proves that the call never ran", () => {
    expect(neverRan([...LISTED, ...UNLISTED])).toEqual(flags.durableObjectReset || flags.remote ? [] : LISTED);
    expect(neverRan(NOT_CONNECTED)).toEqual(flags.durableObjectReset ? [] : NOT_CONNECTED);
  });

  it("a fault of the platform is quoted with its reference", () => {
    const causes = ["in Durable Object storage write", "while starting up Durable Object storage"];
    const resets = causes.map((cause) => `Internal error ${cause} caused object to be reset; reference = k3v9q2`);
    for (const message of [storageReset, ...resets, "internal error; reference = k3v9q2"])
      expect(platformMessageOf(withFlags(message, flags))).toBe(message);
  });

  it("the error of an object that has moved is quoted, and is no fault of its code", () => {
    const message = "cannot access storage because object has moved to a different machine";
    const error = withFlags(message, flags);
    expect([platformMessageOf(error), isExpected(error)]).toEqual([message, true]);
    expect(classify(message)).toEqual(classify("Network connection lost."));
  });

  it("an object's error that only resembles one is not quoted", () => {
    const mayBeOwn = flags.remote || flags.durableObjectReset;
    for (const message of [`no entry for "${storageReset}"`, 'internal error in "user:7"; reference = k3v9q2'])
      expect(platformMessageOf(withFlags(message, flags))).toBe(mayBeOwn ? undefined : message);
  });

  it("every exhausted quota is recognized, and a reset is never taken for overload", () => {
    for (const name of ["volume of requests", "duration", "rows written", "rows read"])
      expect(classify(quota(name)).kind).toBe("quota");
    const isOverload = !flags.durableObjectReset && (flags.overloaded === true || !flags.remote);
    for (const message of SHED) expect(classify(message).kind === "overloaded").toBe(isOverload);
  });
});

describe("an error of a call to a Durable Object", () => {
  const table: [string, unknown, ReturnType<typeof classifyTransportError>][] = [
    [
      "shed by the platform before it ran",
      withFlags("Durable Object is overloaded. Too many requests queued.", { overloaded: true, retryable: true }),
      { kind: "overloaded", maybeDelivered: false },
    ],
    [
      "a connection that was lost may have delivered the call",
      withFlags("Network connection lost.", { retryable: true, remote: true }),
      { kind: "refused", maybeDelivered: true },
    ],
    [
      "a connection that was lost is known by its message as well",
      withFlags("Network connection lost.", { remote: true }),
      { kind: "refused", maybeDelivered: true },
    ],
    [
      "an object that was torn down",
      withFlags("internal error", { durableObjectReset: true }),
      { kind: "refused", maybeDelivered: true },
    ],
    [
      "a Worker that is not running never got the call",
      withFlags('Worker "halo-weur" not found. Make sure it is running locally.', { remote: true }),
      { kind: "refused", maybeDelivered: false },
    ],
    [
      "an address where nothing listens",
      new Error("connect(): Connection refused"),
      { kind: "refused", maybeDelivered: false },
    ],
    [
      "an error of the object's own code",
      withFlags("invariant 3 is broken", { remote: true }),
      { kind: "failed", maybeDelivered: true },
    ],
    ["an unknown error", new TypeError("?"), { kind: "refused", maybeDelivered: true }],
    ["something that is no error", "lost", { kind: "refused", maybeDelivered: true }],
    ["nothing at all", undefined, { kind: "refused", maybeDelivered: true }],
  ];
  for (const [name, error, expected] of table) {
    it(`is read: ${name}`, () => {
      expect(classifyTransportError(error)).toEqual(expected);
    });
  }
});
