// The part of Cloudflare's API with which the real Wrangler creates a temporary account, and deploys and deletes a Worker.
// It runs the uploaded modules in workerd.

import type { IncomingMessage, RequestListener } from "node:http";
import { buffer } from "node:stream/consumers";
import { Miniflare } from "miniflare";
import { projectRoot } from "../../../tools/local/project.ts";
import { LONG_TIMEOUTS } from "../../support/real-time.ts";

export const ACCOUNT_ID = "a".repeat(32);
export const SUBDOMAIN = "my-name";
export const STARTUP_MS = 37;

interface Metadata {
  readonly main_module: string;
  readonly compatibility_date: string;
  readonly bindings: readonly { readonly name: string; readonly text: string }[];
  readonly migrations: { readonly steps: readonly { readonly new_sqlite_classes: readonly string[] }[] };
}

export class LoopbackApi {
  /** The Worker that was uploaded. `variables` includes its secrets. */
  worker: { readonly name: string; readonly url: string; readonly variables: Record<string, string> } | undefined;
  /** The size of all uploaded modules together. */
  scriptBytes = 0;
  readonly deleted: string[] = [];
  /** The error code with which an upload is refused. Undefined: it is accepted. */
  refusal: number | undefined;
  #runtime: Miniflare | undefined;

  readonly listener: RequestListener = async (request, reply) => {
    const result = await this.#answer(request, await buffer(request));
    const success = typeof result !== "number";
    const errors = success ? [] : [{ code: result, message: "refused" }];
    reply.writeHead(success ? 200 : 404, { "Content-Type": "application/json" });
    reply.end(JSON.stringify({ success, errors, messages: [], result: success ? result : null }));
  };

  async dispose(): Promise<void> {
    await this.#runtime?.dispose();
  }

  /** Returns the result, or an error code. */
  async #answer({ method, url = "", headers }: IncomingMessage, body: Buffer): Promise<object | number> {
    const [last = "", parent] = url.replace(/\?.*/, "").split("/").reverse();
    const expiresAt = new Date(Date.now() + 3_600_000).toISOString();
    if (last === "challenge") return { challengeToken: "c", seed: Buffer.alloc(32).toString("base64url"), k: 2, g: 2 };
    if (last === "previews") {
      const account = { id: ACCOUNT_ID, name: "Temporary", apiToken: "made-up", expiresAt };
      return { account, claim: { url: "https://claim.invalid/", expiresAt } };
    }
    if (method === "PUT" && parent === "scripts") {
      const upload = new Response(new Uint8Array(body), { headers: { "Content-Type": headers["content-type"] ?? "" } });
      return this.refusal ?? (await this.#start(last, await upload.formData()));
    }
    if (method === "DELETE") {
      this.deleted.push(last);
      return {};
    }
    if (last === "subdomain") return { subdomain: SUBDOMAIN, enabled: method === "POST", previews_enabled: false };
    if (last === "scripts" || last === "namespaces") return [];
    if (this.worker && parent === "workers") {
      return {
        subdomain: { enabled: false, previews_enabled: false, url: `https://${last}.${SUBDOMAIN}.workers.dev` },
      };
    }
    return url.includes("/services/") ? 10_090 : 10_007;
  }

  async #start(name: string, form: FormData): Promise<object> {
    const metadata: Metadata = JSON.parse(await new Response(form.get("metadata")).text());
    form.delete("metadata");
    const modules: Record<string, { type: "esm" | "text"; contents: string }> = {};
    for (const [file, part] of form) {
      const type = file.endsWith(".js") ? "esm" : "text";
      modules[file.replace("./", "")] = { type, contents: await new Response(part).text() };
    }
    this.scriptBytes = Object.values(modules).reduce((sum, { contents }) => sum + Buffer.byteLength(contents), 0);
    const variables = Object.fromEntries(metadata.bindings.map((binding) => [binding.name, binding.text]));
    const classes = metadata.migrations.steps.flatMap((step) => step.new_sqlite_classes);
    const env = Object.entries({ ...variables, ...LONG_TIMEOUTS });
    const config = {
      name,
      compatibilityDate: metadata.compatibility_date,
      exports: Object.fromEntries(
        classes.map((each) => [each, { type: "durable-object", storage: "sqlite" } as const]),
      ),
      env: Object.fromEntries(env.map(([key, value]) => [key, { type: "text", value } as const])),
      manifest: { mainModule: metadata.main_module, modulesRoot: projectRoot, modules },
    };
    const workers = [{ config, dev: { unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }] } }];
    this.#runtime = new Miniflare({ host: "127.0.0.1", cf: false, handleStructuredLogs: () => undefined, workers });
    this.worker = { name, url: (await this.#runtime.unsafeGetDirectURL(name)).origin, variables };
    return { id: name, tag: "tag", etag: "etag", deployment_id: "0".repeat(32), startup_time_ms: STARTUP_MS };
  }
}
