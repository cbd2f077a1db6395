// The client's extra request that stops a binding of `getPlatformProxy` from blocking. The real binding is tested in
// test/cluster/dev-server.test.ts.

import { expect, test, vi } from "vitest";
import { bindingTransport, type HaloRequest, type HaloResponse } from "../../../client/wire/transport.ts";

const REQUEST: HaloRequest = { method: "GET", path: "/v1/kv/a", headers: {} };
const RESPONSE: HaloResponse = { status: 404, headers: {}, body: null };
const { signal } = new AbortController();

test.each([
  ["a promise", () => Promise.resolve(RESPONSE)],
  // biome-ignore lint/suspicious/noThenProperty: an RPC call in workerd returns a thenable that is no promise.
  ["a thenable", () => ({ then: (resolve: (response: HaloResponse) => void) => resolve(RESPONSE) })],
])("a binding that returns %s gets only the caller's request", async (_, answer) => {
  const request = vi.fn().mockImplementation(answer);
  expect(await bindingTransport({ request })(REQUEST, signal)).toBe(RESPONSE);
  expect(request.mock.calls).toEqual([[REQUEST]]);
});

test("a binding that has blocked gets a blob before any other call, and may refuse it", async () => {
  const request = vi.fn().mockReturnValueOnce(RESPONSE).mockThrowOnce(new TypeError("cannot serialize a blob"));
  const response = bindingTransport({ request })(REQUEST, signal);
  expect(request.mock.calls).toEqual([[REQUEST], [expect.objectContaining({ method: "GET" }), expect.any(Blob)]]);
  expect(await response).toBe(RESPONSE);
});
