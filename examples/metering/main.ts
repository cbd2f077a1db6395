// Meters two tenants through the Worker in this folder, and restores one of them.

import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import {
  ADMIN,
  atOnce,
  print,
  send,
  show,
  showStatuses,
  startOutage,
} from "../support/demo.ts";

const CLI = path.join(import.meta.dirname, "../../cli/main.ts");
const at = Date.now();

const haloCache = (...words: string[]) =>
  promisify(execFile)(process.execPath, [CLI, ...words]);

const deliver = (tenant: string, event: object, query = "") =>
  send(`POST /tenants/${tenant}/events${query}`, ADMIN, {
    at,
    plan: "free",
    ...event,
  });

async function showReport(tenant: string) {
  const { body } = await send(`GET /tenants/${tenant}/usage`, ADMIN);
  print(`The report of ${tenant}`, body.replace(/\d{4}-\d\d/, "…"));
}

const first = { id: "event-1", units: 30 };
show("Event 1 of acme uses 30 units", await deliver("acme", first));
show("Event 1 is delivered again", await deliver("acme", first));
show(
  "Event 1 is sent with other units",
  await deliver("acme", { ...first, units: 31 }),
);
show(
  "Event 1 is a day old",
  await deliver("acme", { ...first, at: at - 86_400_000 }),
);
showStatuses(
  "25 events of 10 units at once, for bolt",
  await atOnce(25, (index) =>
    deliver("bolt", { id: `rush-${index}`, units: 10 }),
  ),
);
show(
  "An event after bolt's upgrade",
  await deliver("bolt", { id: "event-1", units: 10, plan: "pro" }),
);

console.log("\nA backup is taken, and acme is restored after event 2:");
const folder = await mkdtemp(path.join(tmpdir(), "halo-metering-"));
const second = { id: "event-2", units: 5 };
try {
  const backup = path.join(folder, "backup.ndjson");
  await haloCache("export", backup);
  show("Event 2 of acme uses 5 units", await deliver("acme", second));
  await haloCache("import", backup, "-n", "tenant-acme", "--mode", "overwrite");
} finally {
  await rm(folder, { recursive: true });
}
show("Event 2 is delivered again, in vain", await deliver("acme", second));
await showReport("acme");
show("Event 2 is replayed", await deliver("acme", second, "?replay=r1"));
show("Event 2 is replayed again", await deliver("acme", second, "?replay=r1"));
await showReport("acme");
await showReport("bolt");

await startOutage();
show("An event", await deliver("acme", { id: "event-3", units: 1 }));
