// `npm start` in a real terminal, with data and a home folder of its own.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { freePort } from "../../../tools/local/ports.ts";
import { Command } from "../../cluster/support/command.ts";
import { homeIn } from "../../support/home.ts";

export interface Started {
  readonly terminal: Command;
  readonly url: string;
  /** The link to the console. */
  readonly link: string;
  close(): Promise<void>;
}

export async function startInTerminal(environment: Readonly<Record<string, string>> = {}): Promise<Started> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const port = await freePort();
  const terminal = Command.inTerminal(`npm start --silent -- --port ${port} --data "$DATA"`, {
    DATA: directory,
    ...homeIn(directory),
    ...environment,
  });
  const close = async () => {
    if (!terminal.hasEnded) terminal.type("\x03");
    await terminal.untilEnd().finally(() => terminal.dispose());
    await rm(directory, { recursive: true, force: true });
  };
  try {
    const [, link = ""] = await terminal.untilOutput(/Console +(\S+)[\s\S]*\[k\] kill the leader/);
    return { terminal, url: `http://127.0.0.1:${port}`, link, close };
  } catch (error) {
    await close();
    throw error;
  }
}
