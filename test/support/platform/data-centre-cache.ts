// The Cache API of one data centre. Entries never expire.

import { CACHE_MATCH_MS } from "../../../tools/platform/profiles.ts";
import type { VirtualTime } from "./virtual-time.ts";

export interface Caches {
  open(name: string): Promise<{
    match(url: string): Promise<Response | undefined>;
    put(url: string, response: Response): Promise<void>;
    delete(url: string): Promise<boolean>;
  }>;
}

export function dataCentreCaches(time: VirtualTime): Caches {
  const entries = new Map<string, ArrayBuffer>();
  const open = async (name: string) => ({
    async match(url: string) {
      await new Promise<void>((resolve) => time.after(CACHE_MATCH_MS, resolve));
      const body = entries.get(`${name} ${url}`);
      return body === undefined ? undefined : new Response(body);
    },
    put: async (url: string, response: Response) => void entries.set(`${name} ${url}`, await response.arrayBuffer()),
    delete: async (url: string) => entries.delete(`${name} ${url}`),
  });
  return { open };
}
