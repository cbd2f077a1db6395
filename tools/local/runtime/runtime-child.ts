// The process that owns one Miniflare, and so one workerd. runtime.ts starts this process and sends its plan over IPC.
// When the IPC channel closes, the process ends its workerd and itself. So nothing stays behind if the parent is killed
// with -9.

import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";
import { rmSync } from "node:fs";
import { Miniflare } from "miniflare";
import { killNow } from "./processes.ts";
import { miniflareOptions } from "./runtime-plan.ts";
import type { FromRuntime, ToRuntime } from "./runtime-protocol.ts";

let workerd: ChildProcess | undefined;
let runDir: string | undefined;

function send(message: FromRuntime): void {
  // If the parent has already ended, the message is dropped. The `disconnect` handler then ends this process.
  if (process.connected) process.send?.(message, () => undefined);
}

/**
 * Finds the id of workerd. Miniflare keeps that id to itself, and it changes when Miniflare respawns a dead workerd.
 * Node announces each new child process on this channel, before the child has an id. The child's `spawn` event follows
 * when it has one.
 */
subscribe("child_process", (message) => {
  const child = (message as { readonly process: ChildProcess }).process;
  child.once("spawn", () => {
    if (child.pid === undefined || !/workerd(?:\.exe)?$/.test(child.spawnfile)) return;
    workerd = child;
    send({ kind: "workerd", pid: child.pid });
  });
});

function leave(status: number): never {
  if (workerd?.pid !== undefined && workerd.exitCode === null) killNow(workerd.pid);
  // At this exit, Miniflare's own hook removes its temporary files and its entry in the dev registry.
  process.exit(status);
}

process.on("disconnect", () => {
  // Removes the directory, because the parent can no longer do so. `force`: several children may remove it at the same
  // time.
  if (runDir !== undefined) process.once("exit", () => rmSync(runDir ?? "", { recursive: true, force: true }));
  leave(0);
});

process.on("message", (message: ToRuntime) => {
  if (message.kind === "stop") leave(0);
  runDir = message.runDir;
  start(message).catch((error: unknown) => {
    const reason = error instanceof Error ? error.message : String(error);
    process.send?.({ kind: "failed", reason } satisfies FromRuntime, () => leave(1));
  });
});

async function start({ plan }: Extract<ToRuntime, { kind: "start" }>): Promise<void> {
  const miniflare = new Miniflare(miniflareOptions(plan));
  await miniflare.ready;
  const url = await miniflare.unsafeGetDirectURL(plan.name);
  send({ kind: "ready", url: url.origin });
}
