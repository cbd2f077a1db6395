// `halo-cache console`: serves the console on loopback. The page comes from this package, and its data from the
// cluster.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createConsole } from "../worker/admin/console/serve-console.ts";
import { openGateway, type Upstream } from "./gateway.ts";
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
  // Sets no default home, because the page selects the home. A default would limit the page's purges to one home.
  const opened = await openConsole({ url, token, fetch: session.fetch }, port);
  session.defer(opened.close);
  const link = `${opened.link}${session.home === undefined ? "" : `&home=${session.home}`}`;
  if (out.isJson) out.json({ url: link });
  else out.line(link);
  out.note("Open this link, and keep it secret: it gives access to the cluster until you press Ctrl-C.");
  if (!signal.aborted) await once(signal, "abort");
}

/** Serves the console until `close`, and returns a link that opens it signed in. Default `port`: a free one. */
export async function openConsole(
  upstream: Upstream,
  port?: number,
): Promise<{ link: string; close(): Promise<void> }> {
  const app = createConsole(await consoleFiles()).get("/", (c) => c.redirect("/console"));
  const { url, token, close } = await openGateway(upstream, { port, page: (request) => app.fetch(request) });
  // The token is in the fragment, which a browser never sends to a server. The command does not open the link in a
  // browser itself, because other users could read the token in the arguments of that process.
  return { link: `${url}/console#token=${token}`, close };
}

/**
 * Returns the console's files. The bundled CLI contains them. In a clone, where Node runs this module unbundled, they
 * are built first.
 */
async function consoleFiles(): Promise<string> {
  if (!import.meta.url.endsWith(".ts")) return (await import("../worker/admin/console/dist/console.txt")).default;
  // The computed name keeps esbuild out of the bundle.
  const builder: typeof import("../console/build.ts") = await import(
    new URL("../console/build.ts", import.meta.url).href
  );
  await builder.buildConsole();
  return await readFile(builder.CONSOLE_FILE, "utf8");
}
