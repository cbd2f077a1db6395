// The current view and home are in the URL's fragment, as in `#/keys?home=oc`, so that they have links and the
// browser's back button works.

import { batch, computed, signal } from "@preact/signals";
import { may, me } from "./access.ts";
import { linkedHome } from "./api.ts";

export const VIEWS = ["keys", "overview", "shards", "slots", "traffic", "activity", "maintenance"] as const;
export type ViewName = (typeof VIEWS)[number];

export const TITLES: Readonly<Record<ViewName, string>> = {
  overview: "Overview",
  shards: "Shards",
  slots: "Slots",
  traffic: "Traffic",
  keys: "Keys",
  activity: "Activity",
  maintenance: "Maintenance",
};

const linked = signal<ViewName | undefined>(undefined);

/** Without a link to a view, the console opens on the keys, unless the token may not read them. */
export const current = computed(() => linked.value ?? (me.value === undefined || may("read") ? "keys" : "overview"));

export function startRouter(): void {
  follow();
  addEventListener("hashchange", follow);
}

/** Returns the link to a view. `home` is null for the main home, and defaults to the selected home. */
export function linkTo(name: ViewName, home = linkedHome.value ?? null): string {
  return home === null ? `#/${name}` : `#/${name}?home=${home}`;
}

function follow(): void {
  const [, view, home] = /^#\/(\w*)(?:\?home=([a-z-]{1,32}))?$/.exec(location.hash) ?? [];
  batch(() => {
    linked.value = VIEWS.find((name) => name === view);
    linkedHome.value = home;
  });
}
