// The name of the current view is in the URL's fragment, so that views have links and the browser's back button works.

import { computed, signal } from "@preact/signals";
import { may, me } from "./access.ts";

export const VIEWS = ["keys", "overview", "shards", "slots", "traffic", "activity", "cost", "maintenance"] as const;
export type ViewName = (typeof VIEWS)[number];

export const TITLES: Readonly<Record<ViewName, string>> = {
  overview: "Overview",
  shards: "Shards",
  slots: "Slots",
  traffic: "Traffic",
  keys: "Keys",
  activity: "Activity",
  cost: "Cost",
  maintenance: "Maintenance",
};

const linked = signal(read());

/** Without a link to a view, the console opens on the keys, unless the token may not read them. */
export const current = computed(() => linked.value ?? (me.value === undefined || may("read") ? "keys" : "overview"));

export function startRouter(): void {
  addEventListener("hashchange", () => {
    linked.value = read();
  });
}

export function linkTo(name: ViewName): string {
  return `#/${name}`;
}

function read(): ViewName | undefined {
  return VIEWS.find((name) => location.hash === linkTo(name));
}
