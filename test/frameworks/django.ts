// The system's Django behind Halo's proxy, configured as docs/use/responses/proxy.md says, and visited in Chromium. An
// editor logs in to Django's own admin site and changes a page, while a second visitor reads it. Then the origin stops.

import { strict as assert } from "node:assert";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import type { Page } from "playwright-core";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { until } from "../../tools/local/until.ts";
import type { Served } from "../package/project.ts";
import { newVisitor, type Proxied, withProxy } from "./behind-proxy.ts";
import { blockWith, type Reader } from "./reader.ts";
import { TIMEOUT } from "./visits.ts";

/** Another Python on the PATH would not see the system's packages. */
const PYTHON = "/usr/bin/python3";
const EDITOR = { name: "ada", password: "password of the test" };
const GUEST = "Hello, guest";

const SETTINGS = `
DEBUG = False
ALLOWED_HOSTS = ["localhost"]
SITE_ID = 1
INSTALLED_APPS += ["django.contrib.sites", "django.contrib.flatpages"]
TEMPLATES[0]["DIRS"] = [BASE_DIR / "templates"]`;

const URLS = `from django.contrib import admin
from django.contrib.flatpages.admin import FlatPageAdmin
from django.contrib.flatpages.models import FlatPage
from django.contrib.flatpages.views import flatpage
from django.shortcuts import redirect
from django.urls import path
from django.views.decorators.cache import cache_control

# The page greets its reader, but is not marked as private. So only Halo keeps it from other visitors.
@cache_control(max_age=0, s_maxage=3600, stale_if_error=3600)
def page(request, url):
    response = flatpage(request, url)
    response["Surrogate-Key"] = "pages"
    return response

# After an edit, the admin site redirects to the page's public URL, as WordPress does after a comment.
class PageAdmin(FlatPageAdmin):
    def response_post_save_change(self, request, page):
        return redirect(request.build_absolute_uri(page.url))

admin.site.unregister(FlatPage)
admin.site.register(FlatPage, PageAdmin)
urlpatterns = [path("admin/", admin.site.urls), path("<path:url>", page)]`;

const TEMPLATE = `<!doctype html>
<link rel="icon" href="data:,">
<link rel="canonical" href="{{ request.build_absolute_uri }}">
<header>Hello, {{ user.username|default:"guest" }}</header>
<main>{{ flatpage.content }}</main>`;

const DATA = `from django.contrib.auth.models import User
from django.contrib.flatpages.models import FlatPage

User.objects.create_superuser("${EDITOR.name}", password="${EDITOR.password}")
FlatPage.objects.create(url="/menu/", title="Menu", content="Tea").sites.add(1)`;

export async function tryDjango(reader: Reader): Promise<void> {
  const origin = await startDjango(reader);
  await withProxy(origin.url, async (proxied) => {
    const [guest, editor] = [await newVisitor(proxied), await newVisitor(proxied)];
    const menu = `${proxied.site}/menu/`;
    await untilHit(guest, menu, "Tea");
    assert.equal(await guest.getAttribute("link[rel=canonical]", "href"), menu);

    await logIn(editor, proxied.site);
    const own = await read(editor, menu);
    assert.deepEqual([own.greeting, own.content], [`Hello, ${EDITOR.name}`, "Tea"]);
    assert.match(own.cacheStatus, /fwd=bypass/);
    await untilHit(guest, menu, "Tea");

    // The page is fresh for an hour, so only the redirect after the edit can renew it.
    await edit(editor, proxied.site, "Coffee");
    await editor.waitForURL(menu);
    assert.equal(await editor.textContent("main"), "Coffee");
    await untilHit(guest, menu, "Coffee");

    await origin.stop();
    await visitWithoutOrigin(reader, proxied, guest, editor);
    assert.deepEqual(await guest.context().cookies(), []);
  });
}

async function startDjango(reader: Reader): Promise<Served> {
  const found = spawnSync(PYTHON, ["-m", "django", "--version"], { encoding: "utf8" });
  if (found.status !== 0)
    throw new Error(`${PYTHON} has no Django. On Debian or Ubuntu, run: sudo apt-get install python3-django`);
  console.log(`  Django ${found.stdout.trim()}`);
  await reader.run(`${PYTHON} -m django startproject cafe .`);
  const generated = readFileSync(path.join(reader.directory, "cafe/settings.py"), "utf8");
  const documented = blockWith("responses/proxy", "USE_X_FORWARDED_HOST").code;
  reader.write("cafe/settings.py", [generated, SETTINGS, documented].join("\n"));
  reader.write("cafe/urls.py", URLS);
  reader.write("templates/flatpages/default.html", TEMPLATE);
  reader.write("data.py", DATA);
  await reader.run(`${PYTHON} manage.py migrate && ${PYTHON} manage.py shell -c "import data"`);
  // With --insecure, Django serves the admin site's styles and scripts although DEBUG is off.
  const line = `${PYTHON} -u manage.py runserver --noreload --insecure 127.0.0.1:${await freePort()}`;
  const origin = await reader.serve(line, /server at (http:\S+)\s/);
  // Race: Django prints its address before it listens.
  await until("Django listens", () => fetch(origin.url, { method: "HEAD" }).catch(() => undefined), TIMEOUT);
  return origin;
}

async function read(visitor: Page, url: string) {
  const response = await visitor.goto(url);
  const cacheStatus = response?.headers()["cache-status"] ?? "";
  assert.equal(response?.status(), 200, cacheStatus);
  return { greeting: await visitor.textContent("header"), content: await visitor.textContent("main"), cacheStatus };
}

/** No page on the way may be the editor's. An old one may be, because an invalidation does not wait for the near cache. */
async function untilHit(guest: Page, url: string, expected: string): Promise<void> {
  const isLast = async () => {
    const page = await read(guest, url);
    return (page.greeting !== GUEST || (page.content === expected && /; hit/.test(page.cacheStatus))) && page;
  };
  // `until` would hide a failed assertion, so a wrong greeting ends the wait.
  assert.equal((await until(`the guest's page is a hit with "${expected}"`, isLast, TIMEOUT)).greeting, GUEST);
}

async function logIn(editor: Page, site: string): Promise<void> {
  await editor.goto(`${site}/admin/`);
  await editor.getByLabel("Username").fill(EDITOR.name);
  await editor.getByLabel("Password").fill(EDITOR.password);
  await editor.getByRole("button", { name: "Log in" }).click();
  await editor.waitForURL(`${site}/admin/`);
}

async function edit(editor: Page, site: string, content: string): Promise<void> {
  await editor.goto(`${site}/admin/flatpages/flatpage/1/change/`);
  await editor.getByLabel("Content").fill(content);
  await editor.getByRole("button", { name: "Save", exact: true }).click();
}

/** The guest gets the page while it is fresh, and also when it is stale. The editor must not get the guest's page. */
async function visitWithoutOrigin(reader: Reader, { site, cluster }: Proxied, guest: Page, editor: Page) {
  await untilHit(guest, `${site}/menu/`, "Coffee");
  const command = `HALO_URL=${cluster.url} HALO_TOKEN=${cluster.token} node "${path.join(projectRoot, "cli/main.ts")}"`;
  await reader.run(`${blockWith("responses/proxy", "purge --tag").code.replace("npx halo-cache", command)} --soft`);
  const stale = await read(guest, `${site}/menu/`);
  assert.deepEqual([stale.greeting, stale.content], [GUEST, "Coffee"]);
  assert.match(stale.cacheStatus, /fwd=stale/);
  assert.equal((await editor.goto(`${site}/menu/`))?.status(), 502);
}
