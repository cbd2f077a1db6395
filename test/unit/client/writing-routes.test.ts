// The client recognizes a write by its path (client/requests/isolate-state.ts). If a writing route is missing there, a
// caller can write a key during an outage, and then get the result of a shared load that began before its write.

import { expect, test } from "vitest";
import { NamespaceState } from "../../../client/requests/isolate-state.ts";
import { KEY_PARAMETER } from "../../../worker/router/route.ts";
import { CLIENT_ROUTES } from "../../../worker/v1/routes.ts";

/** These routes change a lifetime, a lease, a lock or a rate limit, but no value. */
const KEEPS_VALUES = ["/v1/touch/{key}", "/v1/fills/{key}", "/v1/locks/{name}", "/v1/limits/{name}"];

const paths = new Set(CLIENT_ROUTES.filter(({ method }) => method !== "GET").map(({ path }) => path));
const writingPaths = [...paths].filter((path) => !KEEPS_VALUES.includes(path));

/** Returns which shared loads end when Halo acknowledges a request to the route. */
function endedBy(path: string): string[] {
  const namespace = new NamespaceState("");
  const home = namespace.of();
  const ended: string[] = [];
  home.revokeLoad = (key) => ended.push(key);
  namespace.noteWrite(path.replace(KEY_PARAMETER, "a/b"));
  return home.generation > 0 ? ["all"] : ended;
}

test.each(writingPaths)("a write to %s ends the shared loads of its keys", (path) => {
  const advice = "add the route to `noteWrite` in client/requests/isolate-state.ts, or to KEEPS_VALUES in this file";
  expect(endedBy(path), advice).toEqual([KEY_PARAMETER.test(path) ? "a/b" : "all"]);
});

test.each(KEEPS_VALUES)("%s is a route, and ends no shared load", (path) => {
  expect(paths).toContain(path);
  expect(endedBy(path)).toEqual([]);
});
