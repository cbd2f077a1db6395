import { env, waitUntil } from "cloudflare:workers";
import type { SessionDriver } from "astro";
import { Halo } from "halo-cache";
import { haloSessionDriver } from "halo-cache/astro";

const halo = new Halo({ binding: env.HALO, namespace: "sessions" });

export default haloSessionDriver({ halo, ttlSeconds: 86_400, waitUntil }) satisfies () => SessionDriver;
