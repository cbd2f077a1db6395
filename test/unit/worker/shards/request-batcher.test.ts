import { describe, expect, it, vi } from "vitest";
import {
  BATCH_SIZE_MAX,
  IN_FLIGHT_MIN,
  OVERDUE_MS,
  PAUSE_MS,
  RequestBatcher,
  WINDOW_MS,
} from "../../../../worker/shards/call/request-batcher.ts";
import { OVERDUE_AFTER_MS_MIN } from "../../../../worker/shards/following.ts";
import { createRequestPlatform } from "../../../support/request-platform.ts";

function setUp() {
  const world = createRequestPlatform();
  const batcher = new RequestBatcher<string, string>(world.platform);
  const sent: { readonly by: string; readonly requests: readonly string[] }[] = [];
  let answer = async (requests: readonly string[]): Promise<readonly (string | undefined)[]> =>
    requests.map((request) => `re ${request}`);
  /** The result of each request; "alone": it was sent by itself. */
  const fates = new Map<string, string>();
  const ask = (name: string, alone: Promise<string> = Promise.resolve("alone")): void => {
    world.as(name);
    batcher
      .call(
        name,
        () => {
          fates.set(name, "alone");
          return alone;
        },
        (requests) => {
          sent.push({ by: name, requests });
          return answer(requests);
        },
      )
      .then(
        (reply) => fates.set(name, reply),
        (error) => fates.set(name, `broken: ${error.message}`),
      );
  };
  return {
    ...world,
    ask,
    /** Makes as many calls as possible without reaching IN_FLIGHT_MIN. They never end. */
    askApart: () => {
      for (let number = 0; number < IN_FLIGHT_MIN; number += 1) ask(`apart ${number}`, new Promise(() => undefined));
    },
    answerWith: (next: typeof answer) => {
      answer = next;
    },
    sent,
    fates,
  };
}

describe("calls that are sent together", () => {
  it("are those that arrive at the same moment while other calls are in flight", async () => {
    const { askApart, ask, advance, sent, fates } = setUp();
    askApart();
    for (const name of ["A", "B", "C"]) ask(name);
    expect([...fates.values()]).toEqual(Array(IN_FLIGHT_MIN).fill("alone"));
    await advance(1);
    expect(sent).toEqual([{ by: "A", requests: ["A", "B", "C"] }]);
    expect(["A", "B", "C"].map((name) => fates.get(name))).toEqual(["re A", "re B", "re C"]);
  });

  it("do not occur if each request waits for the answer to the one before", async () => {
    const { ask, advance, sent, fates, armed } = setUp();
    for (const name of ["A", "B", "C", "D"]) {
      ask(name);
      expect(fates.get(name)).toBe("alone");
      await advance(1);
      await Promise.resolve();
    }
    expect([sent, armed.size]).toEqual([[], 0]);
  });

  it("do not count calls whose requests have died", async () => {
    const { askApart, ask, advance, fates } = setUp();
    askApart();
    await advance(2 * WINDOW_MS);
    ask("A");
    expect(fates.get("A")).toBe("alone");
  });

  it("is sent alone if no other request has joined it", async () => {
    const { askApart, ask, advance, sent, fates } = setUp();
    askApart();
    ask("A");
    expect(fates.has("A")).toBe(false);
    await advance(1);
    expect([sent, fates.get("A")]).toEqual([[], "alone"]);
  });

  it("are at most as many as one call may have", async () => {
    const { askApart, ask, advance, sent, fates } = setUp();
    askApart();
    const names = Array.from({ length: BATCH_SIZE_MAX }, (_, number) => `A${number}`);
    for (const name of [...names, "late"]) ask(name);
    await advance(1);
    expect(sent.map(({ requests }) => requests)).toEqual([names]);
    expect(fates.get("late")).toBe("alone");
  });

  it("fail together", async () => {
    const { askApart, ask, answerWith, advance, fates } = setUp();
    answerWith(() => Promise.reject(new Error("gone")));
    askApart();
    for (const name of ["A", "B"]) ask(name);
    await advance(1);
    expect(["A", "B"].map((name) => fates.get(name))).toEqual(["broken: gone", "broken: gone"]);
    // The next requests may be answered.
    answerWith(async (requests) => requests);
    for (const name of ["C", "D"]) ask(name);
    await advance(1);
    expect(fates.get("D")).toBe("D");
  });

  it("are sent one by one for a while after a reply that left one of them out", async () => {
    const { askApart, ask, answerWith, advance, fates, sent } = setUp();
    answerWith(async () => ["first", undefined]);
    askApart();
    for (const name of ["A", "B"]) ask(name);
    await advance(1);
    expect(["A", "B"].map((name) => fates.get(name))).toEqual(["first", "alone"]);
    askApart();
    ask("C");
    expect(fates.get("C")).toBe("alone");
    // Puts enough calls in flight for the next requests to gather.
    await advance(PAUSE_MS);
    for (const name of ["D", "E"]) ask(name);
    await advance(1);
    expect(sent.at(-1)?.requests).toEqual(["D", "E"]);
  });

  it("are kept alive by their sender until they are answered", async () => {
    const { askApart, ask, answerWith, advance, keptAlive } = setUp();
    const { promise, resolve } = Promise.withResolvers<readonly string[]>();
    answerWith(() => promise);
    askApart();
    for (const name of ["A", "B"]) ask(name);
    await advance(1);
    expect(keptAlive).toEqual([{ request: "A", isOver: false }]);
    resolve(["a", "b"]);
    await advance(OVERDUE_AFTER_MS_MIN);
    expect(keptAlive).toEqual([{ request: "A", isOver: true }]);
  });

  // Race: the platform has killed the sender early, before or after its call left.
  it("are sent again by their own timers if their sender was killed, and no later request joins it", async () => {
    const { askApart, ask, kill, advance, fates, armed } = setUp();
    askApart();
    for (const name of ["A", "B"]) ask(name);
    expect([...armed].map(({ request }) => request)).toEqual(["A", "B"]);
    kill("A");
    // Puts enough calls in flight for the next requests to gather.
    await advance(OVERDUE_MS + 1);
    for (const name of ["C", "D"]) ask(name);
    await advance(1);
    expect(["C", "D"].map((name) => fates.get(name))).toEqual(["re C", "re D"]);
    await advance(OVERDUE_AFTER_MS_MIN);
    expect(fates.get("B")).toBe("alone");
  });

  // Race: the sender's request has ended, and the runtime rejects its promises. An unhandled rejection fails the run.
  it("are sent again by their own timers if the promise of their sender is rejected", async () => {
    const { askApart, ask, platform, advance, fates } = setUp();
    askApart();
    vi.spyOn(platform, "keepAlive").mockReturnValueOnce();
    vi.spyOn(platform, "after").mockImplementationOnce(() => {
      throw new Error("the request has ended");
    });
    for (const name of ["A", "B"]) ask(name);
    await advance(1);
    expect(fates.has("B")).toBe(false);
    await advance(OVERDUE_AFTER_MS_MIN);
    expect(fates.get("B")).toBe("alone");
  });

  // Race: the sender is a Durable Object, and its input gate holds the reply back.
  it("are repeated together, and only once, if their call is overdue", async () => {
    const { askApart, ask, answerWith, advance, sent, armed } = setUp();
    answerWith(() => new Promise(() => undefined));
    askApart();
    for (const name of ["A", "B", "C"]) ask(name);
    await advance(10 * OVERDUE_AFTER_MS_MIN);
    expect(sent.map(({ by, requests }) => `${by}: ${requests}`)).toEqual(["A: A,B,C", "B: B,C"]);
    expect(armed.size).toBe(0);
  });
});
