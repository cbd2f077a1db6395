// How commands end: with an exit code and one clear line, without secrets.

import { EventEmitter } from "node:events";
import { describe, expect, test, vi } from "vitest";
import { CliError, EXIT, endingOf, endSignalOf } from "../../../cli/exit.ts";
import { usageLine } from "../../../cli/run.ts";
import { errorOf } from "../../../client/wire/errors.ts";

describe("an error", () => {
  const CODES = [
    ["malformed-key", 400, EXIT.usage],
    ["unauthorized", 401, EXIT.unauthorized],
    ["forbidden", 403, EXIT.unauthorized],
    ["no-token-configured", 503, EXIT.unauthorized],
    ["not-found", 404, EXIT.notFound],
    ["epoch-conflict", 409, EXIT.conflict],
    ["idempotency-conflict", 422, EXIT.conflict],
    ["unknown-shard", 422, EXIT.usage],
    ["precondition-failed", 412, EXIT.conflict],
    ["unknown-outcome", 503, EXIT.unknownOutcome],
    ["unavailable", 503, EXIT.unavailable],
    ["internal", 500, EXIT.failed],
  ] as const;
  for (const [slug, status, exitCode] of CODES) {
    test(`of the type ${slug} ends with ${exitCode} and one line that names it`, () => {
      expect(endingOf(errorOf(slug, status, { detail: "why" }))).toEqual({
        exitCode,
        line: `halo-cache: ${slug}: why`,
      });
    });
  }

  test("of a 404 that Halo did not send says that the URL is wrong", () => {
    expect(endingOf(errorOf("http-404", 404, {})).line).toMatch(/Halo was not found at this URL/);
  });

  test("of an unexpected kind is one line without a stack", () => {
    expect(endingOf(new TypeError("x is\nnot a function"))).toEqual({
      exitCode: EXIT.failed,
      line: "halo-cache: x is\\nnot a function",
    });
  });

  test("never shows the token, nor control characters", () => {
    const error = new CliError(EXIT.failed, "Bearer s3cret and s3cret\u001b[2J");
    expect(endingOf(error, ["s3cret"]).line).toBe("halo-cache: Bearer [token] and [token]\\x1b[2J");
  });

  test("after Ctrl-C has the exit code that shells expect", () => {
    expect(endingOf(new DOMException("ended by SIGINT", "AbortError")).exitCode).toBe(EXIT.interrupted);
  });
});

test("a usage error is one line, whatever the command line contains", () => {
  expect(usageLine("error: unknown option '\u001b[2J'\n(Did you mean --json?)")).toBe(
    "halo-cache: unknown option '\\x1b[2J' (Did you mean --json?)\n",
  );
});

describe("a closed output", () => {
  function started() {
    const streams = { stdout: new EventEmitter(), stderr: new EventEmitter() };
    const host = Object.assign(new EventEmitter(), streams, { exit: vi.fn() });
    return { host, signal: endSignalOf(host as never) };
  }

  test("ends the process normally", () => {
    const { host } = started();
    host.stdout.emit("error", { code: "EPIPE" });
    expect(host.exit).toHaveBeenCalledWith(EXIT.ok);
  });

  test("does not end the command if it only had the progress", () => {
    const { host } = started();
    host.stderr.emit("error", { code: "EPIPE" });
    expect(host.exit).not.toHaveBeenCalled();
  });

  test.each([
    ["SIGINT", "EPIPE"],
    ["SIGHUP", "EIO"],
  ])("does not cut short the cleanup after %s", (name, code) => {
    const { host, signal } = started();
    host.emit(name);
    host.stderr.emit("error", { code });
    expect([signal.aborted, host.exit.mock.calls]).toEqual([true, []]);
  });
});
