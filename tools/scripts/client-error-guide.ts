// Pure. What docs/reference/error-codes.md says about the slugs that only the client raises.
// test/system/docs/errors.test.ts compares them with the client's code. Links are relative to that page.

import type * as errors from "../../client/wire/errors.ts";
import type { Explanation } from "./problem-guide.ts";

export interface ClientExplanation extends Explanation {
  readonly errorClass: Extract<keyof typeof errors, `Halo${string}Error`>;
}

const NOT_FOR_WRITES =
  "No, for a read. A write that may have arrived is reported as [`unknown-outcome`](#unknown-outcome) instead.";

export const CLIENT_EXPLANATIONS: Readonly<Record<string, ClientExplanation>> = {
  "not-connected": {
    errorClass: "HaloInvalidRequestError",
    meaning:
      "The client has neither a binding nor a URL and a token, or its binding does not lead to Halo. Or the URL or the token is malformed.",
    action:
      "Check that `env.HALO` is defined in this environment, and that its service binding has the entrypoint `HaloEntrypoint`. A URL begins with `https://` or `http://`, and a token has no spaces or line breaks inside. See [Set-up fails](../operate/runbooks/configuration.md#set-up-fails).",
  },
  unreachable: {
    errorClass: "HaloNetworkError",
    meaning: "The client could not connect: the host name is unknown, or the port refuses connections.",
    action: "Check the URL, and that the deployment or the local cluster is running.",
  },
  network: {
    errorClass: "HaloNetworkError",
    meaning:
      "The connection or the call through the binding failed before the whole reply arrived. `cause` has the error.",
    change: NOT_FOR_WRITES,
    action: "Try again later. If it recurs, check the network, and run `npx halo-cache doctor`.",
  },
  timeout: {
    errorClass: "HaloTimeoutError",
    meaning:
      "No reply arrived within the time of an attempt, within `deadlineMs`, or within a cache's `fallbackAfterMs`.",
    change: `${NOT_FOR_WRITES} The exception is a write that a cache stopped waiting for, which may still arrive.`,
    action: "If it recurs, see [Requests are slow](../operate/runbooks/requests.md#requests-are-slow).",
  },
  deadline: {
    errorClass: "HaloUnavailableError",
    meaning: "The call's `deadlineMs` had passed before the client could send the request.",
    action: "Raise `deadlineMs`. It is in milliseconds, and covers the whole call with all its requests and retries.",
  },
  "circuit-open": {
    errorClass: "HaloUnavailableError",
    meaning:
      "The edge has not answered in the last five seconds, so a cache has [continued without Halo](../use/outages.md) at once. The error goes to `onError`.",
    change: "No, for a read. A write is still sent and may be applied, so its error is a `HaloTimeoutError`.",
    action: "Look at its `cause`, which opened the circuit. The circuit closes when the edge answers again.",
  },
  "write-skipped": {
    errorClass: "HaloUnavailableError",
    meaning:
      "The [Next.js adapter](../use/frameworks/nextjs.md#during-an-outage) did not store an entry, because a read of the same request had failed. The error goes to `onError`.",
    change: "No.",
    action:
      "Look at its `cause`, which is the error of the read. If the request came from `res.revalidate()`, repeat that call.",
  },
  "malformed-reply": {
    errorClass: "HaloServerError",
    meaning: "The reply does not come from Halo. Your own application or a login page may have answered instead.",
    change: NOT_FOR_WRITES,
    action: "Check the URL. If Halo is mounted on a path, the URL must contain that path.",
  },
  "missing-version": {
    errorClass: "HaloServerError",
    meaning:
      "A proxy between the client and Halo has removed or replaced the `ETag`, so the [version is unknown](edge-cases.md#a-proxy-that-removes-the-etag).",
    change: "No.",
    action: "Make the proxy respect `no-transform`, or turn off its compression for Halo's paths.",
  },
  "unknown-option": {
    errorClass: "HaloInvalidRequestError",
    meaning:
      "The call has an option that this method does not take, such as `ttl` in place of `ttlMs`, or its options are a Promise or the like.",
    action: "Use one of the options in `detail`. The client refuses unknown options, so that a typo cannot lose a TTL.",
  },
  "malformed-option": {
    errorClass: "HaloInvalidRequestError",
    meaning: "An option is inherited, has the wrong type or is out of range, such as null where a number is expected.",
    action: "Correct the option in `detail`. Convert environment variables with `Number` first.",
  },
  "malformed-header": {
    errorClass: "HaloInvalidRequestError",
    meaning: "A token or an option that is sent as a header has characters other than ASCII, or a line break.",
    action: "Correct the value that `detail` names. A token that was read from a file may end with a newline.",
  },
  "malformed-range": {
    errorClass: "HaloInvalidRequestError",
    meaning: "The start or the end of a byte range is not a whole number, or the end comes before the start.",
    action: "Correct the range.",
  },
  unencodable: {
    errorClass: "HaloInvalidRequestError",
    meaning:
      "The codec cannot write the value. For example, JSON cannot hold a `bigint`, a typed array or a circular reference.",
    action: "Convert the value, or pass a codec that supports it. `cause` has the codec's error.",
  },
  undecodable: {
    errorClass: "HaloDecodeError",
    meaning:
      "The codec cannot read the stored value. Usually the value was written as text or bytes, and is read with the default codec, JSON. The codec's own check may also have refused it.",
    change: "No, for a read. A write that returns the previous value may have been applied.",
    action: "Read it with the codec that wrote it, as in `halo.get(key, text)`. `error.bytes` has the stored bytes.",
  },
  "loader-timeout": {
    errorClass: "HaloTimeoutError",
    meaning: "The loader of `getOrSet` took longer than `leaseMs`, which is 10 seconds by default.",
    action: "Raise `leaseMs`, up to 60,000, or make the loader faster. Pass its `signal` to `fetch` to end it too.",
  },
  "fill-wait-timeout": {
    errorClass: "HaloTimeoutError",
    meaning: 'Another caller was still loading the key when the wait ended, and the call has `onWaitTimeout: "throw"`.',
    action: "Raise `waitMs`, or remove `onWaitTimeout`, so that the call runs its own loader.",
  },
  "transaction-conflict": {
    errorClass: "HaloConflictError",
    meaning:
      "Other callers changed the keys that a transaction function had read, in every run until `runsMax` or the deadline.",
    action: "Try again later. For a busy key, use an operation that needs no read, such as `increment`.",
  },
  "transaction-too-long": {
    errorClass: "HaloTimeoutError",
    meaning: "A transaction function did not return within 10 seconds, or before the call's deadline.",
    action: "Move slow work, such as a `fetch`, out of the function.",
  },
  "transaction-over": {
    errorClass: "HaloInvalidRequestError",
    meaning: "The code wrote to a transaction after its function had returned.",
    change: "This write is not applied. The transaction's earlier writes are not affected.",
    action: "Add the missing `await`, so that the function returns after its last write.",
  },
};
