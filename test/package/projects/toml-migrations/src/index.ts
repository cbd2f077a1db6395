import { DurableObject } from "cloudflare:workers";
import { Halo } from "halo-cache";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

export class Room extends DurableObject<Env> {
  /** Uses the cache from inside an object of the application. */
  async visit(page: string): Promise<number> {
    const halo = new Halo({ binding: this.ctx.exports.HaloEntrypoint });
    return await halo.increment(`visits:${page}`);
  }
}

export default {
  async fetch(request, env) {
    const { pathname } = new URL(request.url);
    return Response.json({ visits: await env.ROOM.getByName(pathname).visit(pathname) });
  },
} satisfies ExportedHandler<Env>;
