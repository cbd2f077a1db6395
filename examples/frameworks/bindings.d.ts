// The types of the examples' bindings. In an application, `wrangler types`
// writes them.

interface CloudflareEnv {
  readonly HALO: import("halo-cache").HaloBinding;
  readonly SESSION_SECRET: string;
}

declare module "cloudflare:workers" {
  export const env: CloudflareEnv;
  export function waitUntil(work: Promise<unknown>): void;
}
