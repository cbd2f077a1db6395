// The client keeps its contract over RPC to Halo's entrypoint, and without RPC in the Worker that contains Halo.

import { env, exports } from "cloudflare:workers";
import { describe, expect, test } from "vitest";
import { bytes, Halo } from "../../../client/index.ts";
import type { HaloBinding } from "../../../client/wire/transport.ts";
import { embedded } from "../../../worker/index.ts";
import { contractSuite } from "../../support/client-contract.ts";
import { idempotent, LONG_CLIENT_TIMEOUTS } from "../../support/real-time.ts";

const { HaloEntrypoint: own } = exports as unknown as {
  readonly HaloEntrypoint: HaloBinding & ((options: { readonly props: object }) => HaloBinding);
};
/** A binding of its own, as another Worker has it. */
const other = own({ props: {} });

describe.each([
  ["from another Worker", other, "rpc-"],
  ["embedded", embedded, "own-"],
])("%s", (_, binding, prefix) => {
  const halo = new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: idempotent(binding) });
  contractSuite(() => ({ halo, pass: (ms) => scheduler.wait(ms) }), { prefix });

  test.each(["/admin/v1/topology", "/v1/../admin/v1/topology", "/metrics"])("does not reach %s", async (path) => {
    await expect(async () => await binding.request({ method: "GET", path, headers: {} })).rejects.toThrow("under /v1/");
  });

  test("streams a large value with its length, which R2 needs", async () => {
    const [key, size] = [`${prefix}sized`, 1_500_000];
    await halo.set(key, new Uint8Array(size), bytes);
    const stream = await halo.getStream(key);
    expect((await (env as unknown as { R2: R2Bucket }).R2.put(key, stream ?? null))?.size).toBe(size);
  });

  test("reads a value in parts whole", async () => {
    const value = Uint8Array.from({ length: 2_500_001 }, (_, at) => at % 251);
    await halo.set(`${prefix}parts`, value, bytes);
    const found = await halo.get(`${prefix}parts`, bytes);
    expect([found?.buffer.byteLength, found?.every((byte, at) => byte === value[at])]).toEqual([value.length, true]);
  });

  test("shares no bytes with its caller", async () => {
    const key = `${prefix}copied`;
    const body = Uint8Array.of(1);
    const written = idempotent(binding).request({ method: "PUT", path: `/v1/kv/${key}`, headers: {}, body });
    body.fill(2);
    await written;
    for (let read = 0; read < 2; read++) {
      const found = await halo.get(key, bytes);
      expect(found).toEqual(Uint8Array.of(1));
      found?.fill(3);
    }
  });
});
