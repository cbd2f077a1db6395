// `halo-cache console`: serves the console on loopback. The page comes from this package, and its data from the cluster.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createConsole } from "../worker/admin/console/serve-console.ts";
import { openGateway } from "./gateway.ts";
import type { Session } from "./session.ts";

export interface ConsoleOptions {
  readonly port?: number;
}

/** Serves until the session's signal aborts. */
export async function serveConsole(session: Session, { port }: ConsoleOptions): Promise<void> {
  const { out, signal } = session;
  const { url, token } = await session.target();
  // Makes the command fail now if the cluster does not answer or refuses the token.
  await (await session.admin()).topology({ signal });
  const app = createConsole(await consoleFiles()).get("/", (c) => c.redirect("/console"));
  const gateway = await openGateway(
    // The page selects the home. A default here would limit its purges to one home.
    { url, token, fetch: session.fetch },
    { port, page: (request) => app.fetch(request) },
  );
  session.defer(gateway.close);
  // A browser sends no fragment to any server. The command starts no browser, because other users can read the arguments
  // of a process.
  const link = `${gateway.url}/console#token=${gateway.token}${session.home === undefined ? "" : `&home=${session.home}`}`;
  if (out.isJson) out.json({ url: link });
  else out.line(link);
  out.note("Open this link, and keep it secret: it gives access to the cluster until you press Ctrl-C.");
  if (!signal.aborted) await once(signal, "abort");
}

/** A bundle contains the files. In a clone, Node runs this module as it is, and they are built first. */
async function consoleFiles(): Promise<string> {
  if (!import.meta.url.endsWith(".ts")) return (await import("../worker/admin/console/dist/console.txt")).default;
  // The computed name keeps esbuild out of the bundle.
  const builder: typeof import("../console/build.ts") = await import(
    new URL("../console/build.ts", import.meta.url).href
  );
  await builder.buildConsole();
  return await readFile(builder.CONSOLE_FILE, "utf8");
}
