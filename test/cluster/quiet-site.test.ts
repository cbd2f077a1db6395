// The recipe for an API cache on workerd, with a pause in which its objects hibernate.

import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Halo } from "../../client/index.ts";
import { startRecipe } from "../../examples/support/recipe-server.ts";
import { projectRoot } from "../../tools/local/project.ts";

const TTL_MS = 10_000;
/** A group quiesces after 5 s, and hibernates 10 s later. Asking whether it has would keep it in memory. */
const PAUSE_MS = 20_000;

test("an eventual getOrSet loads again after its value has expired in hibernation", { timeout: 180_000 }, async () => {
  let rate = 1;
  const upstream = createServer((_, response) => response.end(JSON.stringify({ rates: { USD: rate } })));
  await new Promise<void>((resolve) => upstream.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void upstream.close());
  const root = await mkdtemp(path.join(tmpdir(), "halo-quiet-"));
  onTestFinished(() => rm(root, { recursive: true, force: true }));
  const { port } = upstream.address() as AddressInfo;
  const recipe = await startRecipe(path.join(projectRoot, "examples/api-cache"), root, `http://127.0.0.1:${port}`);
  onTestFinished(() => recipe.stop());
  const { EXAMPLE_URL, HALO_URL: url, HALO_TOKEN: token } = recipe.environment;
  const rates = async () => (await fetch(`${EXAMPLE_URL}/rates/EUR`)).json();
  const halo = new Halo({ url, token, namespace: "rates" });

  expect(await rates()).toEqual({ USD: 1 });
  await expect.poll(() => halo.touch("v1:EUR", { ttlMs: TTL_MS }), { timeout: 60_000 }).toBeDefined();
  rate = 2;
  await sleep(PAUSE_MS);
  expect(await rates()).toEqual({ USD: 2 });
});
