// Finds a free TCP port on loopback. Another program may take the port before it is used. Listening then fails with a
// clear error, so no lock is needed.

import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";

export const LOOPBACK = "127.0.0.1";

/** The most ports that are tried. */
const PORTS_TRIED = 100;

export async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen(port, LOOPBACK);
    await once(server, "listening");
    return true;
  } catch {
    return false;
  } finally {
    server.close();
  }
}

/**
 * The ports to choose from. They are below the range from which systems choose ports for outgoing connections (Linux:
 * from 32768; RFC 6335, section 6: from 49152). An outgoing connection could take a port in that range before the
 * cluster listens on it.
 */
const OWN_PORTS = { first: 20_000, count: 12_000 };

/** Returns a random free port. */
export async function freePort(): Promise<number> {
  for (let tried = 0; tried < PORTS_TRIED; tried += 1) {
    const port = randomInt(OWN_PORTS.first, OWN_PORTS.first + OWN_PORTS.count);
    if (await isFree(port)) return port;
  }
  throw new Error(`no free port on ${LOOPBACK}`);
}

/** Returns `preferred` if that port is free, otherwise the next free port. */
export async function freePortFrom(preferred: number): Promise<number> {
  for (let port = preferred; port < preferred + PORTS_TRIED; port += 1) {
    if (await isFree(port)) return port;
  }
  throw new Error(`no free port from ${preferred} to ${preferred + PORTS_TRIED - 1} on ${LOOPBACK}`);
}
