// The names that a code block may use without declaring them, because its reader knows them from the text around it.

// The package.
declare const Halo: typeof import("halo-cache").Halo;
type Halo = import("halo-cache").Halo;
declare const addressKey: typeof import("halo-cache").addressKey;
declare const bytes: typeof import("halo-cache").bytes;
declare const json: typeof import("halo-cache").json;
declare const op: typeof import("halo-cache").op;
declare const text: typeof import("halo-cache").text;
declare const haloKV: typeof import("halo-cache/kv").haloKV;
declare const embedded: typeof import("halo-cache/worker").embedded;

// The reader's Worker. `wrangler types` writes `Env`.
declare namespace Cloudflare {
  interface Env {
    HALO: import("halo-cache").HaloBinding;
    CF_VERSION_METADATA: WorkerVersionMetadata;
    DB: D1Database;
    KV: KVNamespace;
    SESSION_SECRET: string;
  }
}
interface Env extends Cloudflare.Env {}
declare const env: Env;
declare const ctx: ExecutionContext;
declare const request: Request;
declare const response: Response;
declare const app: import("hono").Hono<{ Bindings: Env }>;
declare const halo: Halo;
declare const url: string;
declare const token: string;

// The reader's application.
interface User {
  name: string;
}
declare const user: User;
declare const id: string;
declare const ip: string;
declare function render(name: string): Promise<string>;
declare function signedInUser(request: Request): Promise<User | undefined>;
declare function logIn(request: Request): Promise<Response>;
declare function signedInUserId(request: Request): Promise<string>;
declare function askModel(question: string, maxTokens: number): Promise<{ answer: string; tokens: number }>;
declare function buildReport(signal: AbortSignal): Promise<string>;
declare function saveReport(html: string, token: number): Promise<void>;
declare function verifiedEvent(request: Request): Promise<{ id: string }>;
declare function handleEvent(event: { id: string }): Promise<void>;

// What Nitro gives a server's files without an import. `npm run test:frameworks` builds the block that uses them.
declare function defineNitroPlugin(plugin: () => void): unknown;
declare function useRuntimeConfig(): { app: { buildId: string } };
declare function useStorage(): import("unstorage").Storage;
interface ImportMeta {
  readonly prerender?: boolean;
}

// This project does not install these packages. `npm run test:frameworks` runs the blocks that import them.
declare module "cf/config";
declare module "@cloudflare/vite-plugin";
