// How the commands call the administrative API.

import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod/mini";
import { Admin } from "../../../cli/admin.ts";
import { createCore } from "../../../client/requests/client-options.ts";
import { httpTransport } from "../../../client/wire/transport.ts";

test("a reply of another program than Halo ends with the advice to check the URL", async () => {
  const page = async () => new Response("<h1>Home</h1>", { headers: { "Content-Type": "text/html" } });
  const core = createCore({ transport: httpTransport("https://app.example", "token", page) });
  await expect(new Admin(core).cluster()).rejects.toThrow(/check the URL/);
});

test("a change has more time than a read, because a new group takes long to start", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const slow = async () => {
    await new Promise((resolve) => setTimeout(resolve, 20_000));
    return new Response("{}");
  };
  const admin = new Admin(createCore({ transport: httpTransport("https://app.example", "token", slow) }));
  const changed = admin.post("/admin/v1/topology", {}, z.object({}));
  changed.catch(() => undefined);
  await vi.advanceTimersByTimeAsync(20_000);
  await expect(changed).resolves.toEqual({});
});
