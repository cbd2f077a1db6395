// Runs a container with runc as Docker would: the image's own user, entry point and environment, a root file system that
// is read-only, no capabilities. It shares the machine's network.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Command } from "../cluster/support/command.ts";
import type { ImageConfig } from "./image.ts";

export interface ContainerOptions {
  readonly image: ImageConfig;
  /** Directory with the files of the image. */
  readonly rootfs: string;
  /** Directory for runc's own files. */
  readonly directory: string;
  /** What is at /data: a directory of this machine, or a new file system of so many bytes. */
  readonly data: string | number;
  readonly isDataReadOnly?: boolean;
  readonly environment: Readonly<Record<string, string>>;
}

let started = 0;

export class Container {
  readonly #name: string;
  readonly #state: readonly string[];
  readonly #command: Command;

  constructor(options: ContainerOptions) {
    started += 1;
    this.#name = `halo-test-${process.pid}-${started}`;
    this.#state = ["--root", path.join(options.directory, "runc")];
    const bundle = path.join(options.directory, this.#name);
    mkdirSync(bundle, { recursive: true });
    writeFileSync(path.join(bundle, "config.json"), JSON.stringify(specOf(options)));
    this.#command = new Command("runc", [...this.#state, "run", "--bundle", bundle, this.#name]);
  }

  get output(): string {
    return this.#command.output;
  }

  async untilStarted(): Promise<void> {
    await this.#command.untilOutput(/"event":"started"/);
  }

  /** Returns the exit status. */
  async untilEnded(): Promise<number | NodeJS.Signals | null> {
    return await this.#command.untilEnd();
  }

  /** Sends the signal to the first process. After SIGKILL, the kernel ends all others of the container. */
  signal(name: "KILL" | "TERM"): void {
    execFileSync("runc", [...this.#state, "kill", this.#name, name]);
  }

  /** Runs a program in the container, and returns its standard output. */
  run(...args: readonly string[]): string {
    return execFileSync("runc", [...this.#state, "exec", this.#name, ...args], { encoding: "utf8" });
  }

  /** Ends the container if it still runs. */
  async remove(): Promise<void> {
    if (!this.#command.hasEnded) this.signal("KILL");
    await this.untilEnded();
  }
}

function specOf({ image, rootfs, data, isDataReadOnly = false, environment }: ContainerOptions): object {
  const [uid, gid] = image.User.split(":").map(Number);
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const access = isDataReadOnly ? "ro" : "rw";
  const mountedData =
    typeof data === "number"
      ? { type: "tmpfs", source: "tmpfs", options: [`size=${data}`, "mode=755", `uid=${uid}`, `gid=${gid}`] }
      : { type: "none", source: data, options: ["bind", access] };
  return {
    ociVersion: "1.0.2",
    process: {
      user: { uid, gid },
      args: image.Entrypoint,
      env: [...image.Env, ...variables],
      cwd: image.WorkingDir,
      noNewPrivileges: true,
    },
    root: { path: rootfs, readonly: true },
    mounts: [
      { destination: "/proc", type: "proc", source: "proc" },
      { destination: "/dev", type: "tmpfs", source: "tmpfs", options: ["nosuid", "mode=755", "size=65536k"] },
      { destination: "/dev/shm", type: "tmpfs", source: "shm", options: ["nosuid", "mode=1777", "size=65536k"] },
      { destination: "/data", ...mountedData },
    ],
    linux: { namespaces: ["pid", "mount", "ipc", "uts"].map((type) => ({ type })) },
  };
}
