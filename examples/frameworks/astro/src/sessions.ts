import { env, waitUntil } from "cloudflare:workers";
import type { SessionDriver } from "astro";
import { Halo } from "halo-cache";
import { haloSessionDriver } from "halo-cache/astro";

const halo = new Halo({ binding: env.HALO, namespace: "sessions" });

export default haloSessionDriver({
  halo,
  ttlMs: 86_400_000,
  waitUntil,
}) satisfies () => SessionDriver;
