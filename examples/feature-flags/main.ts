// Feature flags. Every request reads them, so reads use the nearest copy with a
// limit on its age. Changes are rare, and conditional on the version, so that
// two administrators cannot overwrite each other unnoticed. One scan lists all
// flags, and a transaction changes flags that belong together.

import { setTimeout } from "node:timers/promises";
import { json, op } from "../../client/index.ts";
import { connect } from "../support/connect.ts";

interface Flag {
  readonly percent: number;
}

/** How old a flag may be when a request reads it. */
const AGE_MS_MAX = 1_000;

const halo = connect("example-flags");
await halo.purge({ all: true });

// The hash tag {flags} keeps all flags in one slot, where a transaction is one
// log entry.
await halo.setMany([
  ["{flags}new-checkout", { percent: 0 }],
  ["{flags}new-payment", { percent: 0 }],
  ["{flags}dark-mode", { percent: 100 }],
]);

/**
 * Whether the flag is on for this user. The same user always gets the same
 * result.
 */
function isOn({ percent }: Flag, user: string): boolean {
  let hash = 7;
  for (const char of user) hash = (hash * 31 + char.charCodeAt(0)) % 100;
  return hash < percent;
}

// Until this time has passed, a bounded read may still miss the new flags.
await setTimeout(AGE_MS_MAX);
const dark = await halo.get<Flag>("{flags}dark-mode", {
  consistency: { boundedMs: AGE_MS_MAX },
});
console.log(`dark mode for ada: ${dark !== undefined && isOn(dark, "ada")}`);

const seen = await halo.getEntry<Flag>("{flags}new-checkout");
const rollout = {
  compare: [{ key: "{flags}new-checkout", ifVersion: seen?.version ?? 0 }],
  onSuccess: [
    op.set("{flags}new-checkout", { percent: 10 }),
    op.set("{flags}new-payment", { percent: 10 }),
  ],
  onFailure: [op.getEntry<Flag>("{flags}new-checkout")],
} as const;
console.log(`rollout: ${(await halo.transaction(rollout)).succeeded}`);
const second = await halo.transaction(rollout);
if (!second.succeeded) {
  const percent = second.results[0]?.value?.percent;
  console.log(`an administrator who was late sees: ${percent} %`);
}

for await (const { key, value } of halo.scan({
  prefix: "{flags}",
  values: json<Flag>(),
})) {
  console.log(`${key.replace("{flags}", "")} ${value?.percent} %`);
}
