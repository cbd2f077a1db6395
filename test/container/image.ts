// Builds the image without an engine and without a registry of images: mmdebstrap makes the base, buildah the rest.
// Everything is below one directory, which `remove` deletes.

import { spawn } from "node:child_process";
import { mkdir, rm, symlink } from "node:fs/promises";
import path from "node:path";
import { projectRoot } from "../../tools/local/project.ts";

const BASE = "localhost/base";
/** The base with this machine's Node and npm. */
const BUILDER = "localhost/builder";
const NAME = "halo";

/** What the image says about its containers. */
export interface ImageConfig {
  readonly User: string;
  readonly Env: readonly string[];
  readonly Entrypoint: readonly string[];
  readonly WorkingDir: string;
}

/** npm tells its scripts where it is. */
function npmDirectory(): string {
  const program = process.env.npm_execpath;
  if (program === undefined) throw new Error("expected to be run by npm: `npm run test:container`");
  return path.resolve(path.dirname(program), "..");
}

export class Images {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Builds the image. `archive`: a base as mmdebstrap writes it. Absent: a new one is made. */
  async build(archive?: string): Promise<void> {
    await mkdir(path.join(this.#directory, "tmp"), { recursive: true });
    const base = archive ?? path.join(this.#directory, "base.tar");
    if (archive === undefined) await this.#run("mmdebstrap", ["--quiet", "--variant=minbase", "bookworm", base]);
    const container = await this.#buildah("from", "scratch");
    await this.#buildah("add", container, base, "/");
    await this.#buildah("commit", container, BASE);
    await this.#buildah("add", container, process.execPath, "/usr/local/bin/node");
    await this.#buildah("add", container, npmDirectory(), "/usr/local/lib/npm");
    const rootfs = await this.#buildah("mount", container);
    await symlink("../lib/npm/bin/npm-cli.js", path.join(rootfs, "usr/local/bin/npm"));
    await this.#buildah("commit", "--rm", container, BUILDER);
    // Behind a proxy that reads TLS connections, npm needs the certificates of this machine.
    const certificates = process.env.NODE_EXTRA_CA_CERTS;
    const extra =
      certificates === undefined
        ? []
        : ["--volume", `${certificates}:/run/ca.crt:ro`, "--build-arg", "NODE_EXTRA_CA_CERTS=/run/ca.crt"];
    const bases = ["--build-arg", `BASE=${BASE}`, "--build-arg", `BUILDER=${BUILDER}`];
    const file = ["--file", "tools/container/Containerfile", "--tag", NAME];
    await this.#buildah("bud", "--isolation", "chroot", ...bases, ...extra, ...file, ".");
  }

  async config(): Promise<ImageConfig> {
    return JSON.parse(await this.#buildah("inspect", "--type", "image", NAME)).OCIv1.config;
  }

  /** Returns the directory with the files of a new container. */
  async mount(image = NAME): Promise<string> {
    return await this.#buildah("mount", await this.#buildah("from", image === NAME ? NAME : BASE));
  }

  /** Returns the size of the image and of its base, in bytes. */
  async sizes(): Promise<readonly [number, number]> {
    const size = async (image: string) =>
      Number(/^\d+/.exec(await this.#run("du", ["-sb", await this.mount(image)]))?.[0]);
    return [await size(NAME), await size(BASE)];
  }

  async remove(): Promise<void> {
    await this.#buildah("rm", "--all");
    await this.#buildah("rmi", "--all", "--force");
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #buildah(...args: readonly string[]): Promise<string> {
    const places = ["--root", path.join(this.#directory, "images"), "--runroot", path.join(this.#directory, "run")];
    return await this.#run("buildah", [...places, "--storage-driver", "vfs", ...args]);
  }

  /** Returns the standard output. Throws with the end of all output if the program fails. */
  #run(program: string, args: readonly string[]): Promise<string> {
    return new Promise((resolve, reject) => {
      const env = { ...process.env, TMPDIR: path.join(this.#directory, "tmp") };
      const child = spawn(program, args, { cwd: projectRoot, env, stdio: ["ignore", "pipe", "pipe"] });
      let output = "";
      let all = "";
      child.stdout.setEncoding("utf8").on("data", (text: string) => {
        output += text;
        all += text;
      });
      child.stderr.setEncoding("utf8").on("data", (text: string) => {
        all += text;
      });
      child.on("error", reject);
      child.on("close", (status) => {
        if (status === 0) resolve(output.trim());
        else reject(new Error(`${program} ${args.join(" ")}: status ${status}\n${all.slice(-5_000)}`));
      });
    });
  }
}
