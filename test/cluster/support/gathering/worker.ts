// Requests whose calls to an object are gathered. `/ask?name=N&ms=M` is answered with the names that were in its call, once the
// object has taken M milliseconds of it, or "alone". `?crowd` begins as many calls as it takes for the next to wait for company.
// Each path has its own gatherer. `/waiting` counts the requests since then, and `/send` lets their call leave.

import { DurableObject, waitUntil } from "cloudflare:workers";
import { IN_FLIGHT_MIN, RequestBatcher } from "../../../../worker/shards/call/request-batcher.ts";

interface Env {
  readonly OBJECT: DurableObjectNamespace<Answering>;
}

interface Ask {
  readonly name: string;
  readonly ms: number;
}

export class Answering extends DurableObject {
  async together(asks: readonly Ask[]): Promise<readonly string[]> {
    await new Promise((resolve) => setTimeout(resolve, Math.max(...asks.map(({ ms }) => ms))));
    const names = asks.map(({ name }) => name).join(" ");
    return asks.map(({ name }) => `${name}: ${names}`);
  }

  alone(): string {
    return "alone";
  }
}

let waiting = 0;
/** A batch stays open until `/send`. So no test depends on how fast its requests arrive. */
let isHeld = true;

const platform = {
  after(delayMs: number, callback: () => void) {
    const fire = () => {
      if (isHeld) timer = setTimeout(fire, 1);
      else callback();
    };
    // No call becomes overdue within a test.
    let timer = setTimeout(fire, 1_000 * delayMs);
    return () => clearTimeout(timer);
  },
  // No time passes: calls that are under way stay so.
  now: () => 1,
  keepAlive: waitUntil,
};
/** Of calls that are under way for as long as it counts at all. */
const ENDLESS = new Promise<string>(() => undefined);
const gatherers = new Map<string, RequestBatcher<Ask, string>>();

export default {
  async fetch(request, env): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/waiting") return new Response(`${waiting}`);
    if (pathname === "/send") {
      isHeld = false;
      return new Response("sent");
    }
    const ask = { name: searchParams.get("name") ?? "", ms: Number(searchParams.get("ms")) };
    let batcher = gatherers.get(pathname);
    if (batcher === undefined) {
      batcher = new RequestBatcher(platform);
      gatherers.set(pathname, batcher);
    }
    const stub = env.OBJECT.getByName("object");
    if (searchParams.has("crowd")) {
      for (let number = 0; number < IN_FLIGHT_MIN; number += 1) {
        void batcher.call(
          ask,
          () => ENDLESS,
          () => Promise.reject(),
        );
      }
      [waiting, isHeld] = [0, true];
      return new Response("a crowd");
    }
    waiting += 1;
    const reply = await batcher.call(
      ask,
      () => Promise.resolve(stub.alone()),
      (asks) => stub.together(asks),
    );
    return new Response(reply);
  },
} satisfies ExportedHandler<Env>;
