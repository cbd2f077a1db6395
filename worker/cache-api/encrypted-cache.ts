// Halo's only way to the Cache API. All Workers of a zone share that API, and its URLs may appear in the zone's logs and
// traces. So the cache's name, the URLs and the bodies reveal nothing without the secret, and a changed body is a miss.
//
//   HMAC-SHA-512(secret, name) = | 32 bytes: path of the URL | 32 bytes: key for AES-GCM |
//   body                       = | 12 bytes: random nonce | ciphertext and tag |
//
// Each name has its own key, so a body is valid under no other URL, and a key encrypts few bodies. An older body of the
// same name stays valid: the content must say how old it is.

/**
 * RFC 6761 guarantees that this host does not exist, and lets a resolver say so without a query.
 *
 * Cloudflare advises the request's own host, because another can cause DNS lookups. That would make the tier less shared
 * and less safe:
 * - A read through a service binding, or in a queue's or cron's handler, has no request. A Worker with several hosts would
 *   keep a copy for each, and a visitor could force misses with new subdomains of a wildcard route.
 * - The entries would have URLs of the site. Only the cache's secret name would then keep them apart from its pages.
 */
const ORIGIN = "https://halo.invalid/";
const PATH_BYTES = 32;
const NONCE_BYTES = 12;
const HMAC = { name: "HMAC", hash: "SHA-512" };
const CIPHER = "AES-GCM";

type Key = Awaited<ReturnType<typeof crypto.subtle.importKey>>;

export interface PlatformCache {
  match(url: string): Promise<Response | undefined>;
  put(url: string, response: Response): Promise<void>;
}

/** A cache of bytes. Each call is one subrequest, and fails or hangs if the Cache API does. */
export interface ByteCache {
  /** Returns the stored bytes, or undefined if the entry is absent or damaged. */
  get(name: string): Promise<Uint8Array | undefined>;
  put(name: string, bytes: Uint8Array, keepMs: number): Promise<void>;
}

/** Creates the cache. It first calls `secret` during a request, because the secret is not available at start-up. */
export function encryptedCache(secret: () => string, open: (name: string) => Promise<PlatformCache>): ByteCache {
  // Keeps the result and not its promise, because the request that made the promise may end before it settles.
  let root: Awaited<ReturnType<typeof rootOf>> | undefined;

  async function locate(name: string) {
    root ??= await rootOf(secret());
    const digest = await sign(root.key, `entry ${name}`);
    return {
      cache: await open(root.cacheName),
      url: ORIGIN + pathOf(digest),
      key: await crypto.subtle.importKey("raw", digest.slice(PATH_BYTES), CIPHER, false, ["encrypt", "decrypt"]),
    };
  }

  return {
    async get(name) {
      const { cache, url, key } = await locate(name);
      const found = await cache.match(url);
      return found && decrypt(key, await found.arrayBuffer()).catch(() => undefined);
    },
    async put(name, bytes, keepMs) {
      const { cache, url, key } = await locate(name);
      const headers = { "Cache-Control": `max-age=${Math.ceil(keepMs / 1_000)}` };
      await cache.put(url, new Response(await encrypt(key, bytes), { headers }));
    },
  };
}

async function rootOf(secret: string) {
  const key = await crypto.subtle.importKey("raw", new TextEncoder().encode(secret), HMAC, false, ["sign"]);
  return { key, cacheName: `halo-${pathOf(await sign(key, "cache"))}` };
}

function sign(key: Key, text: string): Promise<ArrayBuffer> {
  // Signs the text as JSON, which escapes unpaired surrogates. UTF-8 would give them all the same bytes.
  return crypto.subtle.sign("HMAC", key, new TextEncoder().encode(JSON.stringify(text)));
}

function pathOf(digest: ArrayBuffer): string {
  return Array.from(new Uint8Array(digest, 0, PATH_BYTES), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

async function encrypt(key: Key, bytes: Uint8Array): Promise<Uint8Array<ArrayBuffer>> {
  const iv = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
  const encrypted = await crypto.subtle.encrypt({ name: CIPHER, iv }, key, bytes as Uint8Array<ArrayBuffer>);
  const body = new Uint8Array(NONCE_BYTES + encrypted.byteLength);
  body.set(iv);
  body.set(new Uint8Array(encrypted), NONCE_BYTES);
  return body;
}

async function decrypt(key: Key, body: ArrayBuffer): Promise<Uint8Array> {
  const iv = new Uint8Array(body, 0, NONCE_BYTES);
  return new Uint8Array(await crypto.subtle.decrypt({ name: CIPHER, iv }, key, new Uint8Array(body, NONCE_BYTES)));
}
