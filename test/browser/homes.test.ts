import { expect, onTestFinished, test } from "vitest";
import { retryingFetch, startCluster } from "../cluster/support/cluster.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { launchChromium } from "./support/chromium.ts";
import { openConsole, showView, signIn } from "./support/console-page.ts";

test("the console shows the selected home, warns of another, purges all, and opens a link to one", async () => {
  const cluster = await startCluster({ vars: { HALO_HOME: "weur,apac-ne" } });
  onTestFinished(() => cluster.stop());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const call = (home: string, path: string, init?: RequestInit) =>
    retryingFetch(`${cluster.url}${path}`, {
      ...init,
      headers: { Authorization: `Bearer ${cluster.token}`, "Halo-Home": home },
    });
  for (const home of ["weur", "apac-ne"]) await call(home, `/v1/kv/in-${home}`, { method: "PUT", body: "value" });

  const { page, problems } = await openConsole(browser, cluster, undefined, "#/keys");
  // The console polls this route for the homes that are not selected.
  let isStarting = true;
  await page.route("**/admin/v1/cluster", (route) => {
    const isMain = route.request().headers()["halo-home"] === "main";
    // The main home's replicas start too late for its first view. The page must not report that view.
    if (isMain && isStarting) {
      isStarting = false;
      return route.fulfill({
        json: clusterView({ shards: [shardView({ replicas: [replicaView({ error: "timed out" })] })] }),
      });
    }
    return route.fulfill({ json: clusterView(isMain ? { decisions: undefined } : {}) });
  });
  await signIn(page, cluster.token);

  const key = (name: string) => page.getByRole("button", { name, exact: true });
  await page.getByLabel("Home").selectOption("apac-ne");
  await key("in-apac-ne").waitFor();
  expect(await page.getByRole("alert").textContent()).toBe(
    "Home weur is unhealthy: the results of the last health check cannot be read.",
  );
  await showView(page, "Shards");
  expect(new URL(page.url()).hash).toBe("#/shards?home=apac-ne");

  await showView(page, "Keys");
  await page.getByRole("alert").getByRole("link", { name: "weur" }).click();
  await key("in-weur").waitFor();
  expect(await key("in-apac-ne").count()).toBe(0);
  await key("Purge").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("This purge covers all homes").waitFor();
  await dialog.getByLabel("All keys").check();
  await dialog.getByLabel("I understand").check();
  await dialog.getByRole("button", { name: "Purge", exact: true }).click();
  await page.getByText("Purged all keys in the default namespace, in all homes.").waitFor();
  expect((await call("apac-ne", "/v1/kv/in-apac-ne")).status).toBe(404);
  expect(problems).toEqual([]);

  // The link of `console --home`.
  await page.goto("about:blank");
  await page.goto(`${cluster.url}/console#token=${cluster.token}&home=apac-ne`);
  expect(await page.getByLabel("Home").inputValue()).toBe("apac-ne");
  expect(new URL(page.url()).hash).toBe("#/?home=apac-ne");
});
