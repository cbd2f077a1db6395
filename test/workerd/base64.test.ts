import { expect, onTestFinished, test, vi } from "vitest";
import { fromWire, toWire } from "../../client/wire/codec.ts";

test("the client converts binary values with workerd's native base64", () => {
  const natives = [
    vi.spyOn(Uint8Array.prototype as unknown as { toBase64(): string }, "toBase64"),
    vi.spyOn(Uint8Array as unknown as { fromBase64(): Uint8Array }, "fromBase64"),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  expect(toWire(Uint8Array.of(200, 255))).toEqual({ base64: "yP8=" });
  expect(fromWire({ base64: "yP8=" })).toEqual(Uint8Array.of(200, 255));
  for (const native of natives) expect(native).toHaveBeenCalledOnce();
});
