// A real Chromium: the one that HALO_CHROMIUM names, else the one that `npm ci` has brought (Linux on x64), else one of the system.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, readFile, rename, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";
import { type Browser, chromium } from "playwright-core";
import { projectRoot } from "../../../tools/local/project.ts";

const NAMES = ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];
/** It brings Chromium packed, with the libraries and a font that a bare machine lacks. */
const PACKAGE = "@sparticuz/chromium";
const PACKAGE_DIRECTORY = path.join(projectRoot, "node_modules", PACKAGE);
/** `npm ci` empties it. */
const CACHE = path.join(projectRoot, "node_modules", ".chromium");

const CHROMIUM_MISSING =
  "no Chromium was found: install one (macOS: brew install --cask chromium) or name its program in HALO_CHROMIUM";

function isShipped(): boolean {
  return process.platform === "linux" && process.arch === "x64" && existsSync(PACKAGE_DIRECTORY);
}

/** Undefined: there is none. */
function installed(): string | undefined {
  const named = process.env.HALO_CHROMIUM;
  if (named !== undefined) return existsSync(named) ? named : undefined;
  const applications = [
    "/Applications/Chromium.app/Contents/MacOS/Chromium",
    "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
  ];
  const folders = (process.env.PATH ?? "").split(path.delimiter);
  return [...NAMES.flatMap((name) => folders.map((folder) => path.join(folder, name))), ...applications].find(
    existsSync,
  );
}

/** Throws with a line that says how to get one. */
export async function launchChromium(): Promise<Browser> {
  // Chromium's sandbox does not run as root; all that is opened here is Halo's own page.
  const args = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
  if (process.env.HALO_CHROMIUM === undefined && isShipped()) {
    const directory = await unpacked();
    const libraries = [path.join(directory, "al2023", "lib"), process.env.LD_LIBRARY_PATH ?? ""];
    const env = {
      ...process.env,
      FONTCONFIG_FILE: path.join(directory, FONTS_FILE),
      LD_LIBRARY_PATH: libraries.filter((one) => one !== "").join(path.delimiter),
    };
    return await chromium.launch({ executablePath: path.join(directory, "chromium"), args, env });
  }
  const executablePath = installed();
  if (executablePath === undefined) throw new Error(CHROMIUM_MISSING);
  return await chromium.launch({ executablePath, args });
}

const FONTS_FILE = "with-system-fonts.conf";

/** Chromium ends at the first form where there is no font at all, so the shipped one is beside those of the system. */
function fontsOf(directory: string): string {
  return `<?xml version="1.0"?><!DOCTYPE fontconfig SYSTEM "fonts.dtd"><fontconfig>
<include ignore_missing="yes">/etc/fonts/fonts.conf</include>
<dir>${path.join(directory, "fonts")}</dir><cachedir>${path.join(directory, "font-cache")}</cachedir></fontconfig>\n`;
}

/** Unpacks once, in some ten seconds. Race: a run that is broken off must leave nothing half unpacked, so it is renamed when whole. */
async function unpacked(): Promise<string> {
  const { version } = JSON.parse(await readFile(path.join(PACKAGE_DIRECTORY, "package.json"), "utf8"));
  const directory = `${CACHE}-${version}`;
  if (existsSync(directory)) return directory;
  const partial = await mkdtemp(`${CACHE}-partial-`);
  const script = `import chromium from ${JSON.stringify(PACKAGE)}; await chromium.executablePath();`;
  // The package unpacks into the temporary directory, and its libraries only where it takes itself to be on Lambda.
  const env = { ...process.env, TMPDIR: partial, AWS_LAMBDA_JS_RUNTIME: "nodejs24.x" };
  try {
    await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], { cwd: projectRoot, env });
    await writeFile(path.join(partial, FONTS_FILE), fontsOf(directory));
    await rename(partial, directory);
  } finally {
    await rm(partial, { recursive: true, force: true });
  }
  return directory;
}
