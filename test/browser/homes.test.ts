import { expect, onTestFinished, test } from "vitest";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { retryingFetch, startCluster } from "../cluster/support/cluster.ts";
import { launchChromium } from "./support/chromium.ts";
import { openConsole, showView, signIn } from "./support/console-page.ts";

test("the console shows the selected home, warns of another, and purges all", async () => {
  const cluster = await startCluster({ vars: { HALO_HOME: "weur,oc" } });
  onTestFinished(() => cluster.stop());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const call = (home: string, path: string, init?: RequestInit) =>
    retryingFetch(`${cluster.url}${path}`, {
      ...init,
      headers: { Authorization: `Bearer ${cluster.token}`, "Halo-Home": home },
    });
  for (const home of ["weur", "oc"]) await call(home, `/v1/kv/in-${home}`, { method: "PUT", body: "value" });

  const { page, problems } = await openConsole(browser, cluster, undefined, "#/keys");
  // The console polls this route only for the homes that are not selected.
  const view = (await (await call("weur", "/admin/v1/cluster")).json()) as ClusterView;
  await page.route("**/admin/v1/cluster", (route) => {
    const isMain = route.request().headers()["halo-home"] === "main";
    return route.fulfill({ json: { ...view, underReplicated: isMain ? [{ shard: 0 }] : [] } });
  });
  await signIn(page, cluster.token);

  const key = (name: string) => page.getByRole("button", { name, exact: true });
  await page.getByLabel("Home").selectOption("oc");
  await key("in-oc").waitFor();
  expect(await page.getByRole("alert").textContent()).toBe("Home weur is unhealthy: 1 shard is under-replicated.");
  await showView(page, "Shards");
  expect(new URL(page.url()).hash).toBe("#/shards?home=oc");

  await showView(page, "Keys");
  await page.getByRole("alert").getByRole("link", { name: "weur" }).click();
  await key("in-weur").waitFor();
  expect(await key("in-oc").count()).toBe(0);
  await key("Purge").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("This purge covers all homes").waitFor();
  await dialog.getByLabel("All keys").check();
  await dialog.getByLabel("I understand").check();
  await dialog.getByRole("button", { name: "Purge", exact: true }).click();
  await page.getByText("Purged in all homes.").waitFor();
  expect((await call("oc", "/v1/kv/in-oc")).status).toBe(404);
  expect(problems).toEqual([]);
});
