import { describe, expect, it } from "vitest";
import {
  APART_MS,
  CROWD_MIN,
  HOLD_MS,
  OPENER_LATE_MS,
  RequestBatcher,
  TIMEOUT_MAX,
  TOGETHER_MAX,
  WINDOW_MS,
} from "../../../../worker/shards/rpc/request-batcher.ts";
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
    /** Makes as many calls as possible without reaching CROWD_MIN. They never end. */
    askApart: () => {
      for (let number = 0; number < CROWD_MIN; number += 1) ask(`apart ${number}`, new Promise(() => undefined));
    },
    answerWith: (next: typeof answer) => {
      answer = next;
    },
    sent,
    fates,
  };
}

describe("calls that are sent together", () => {
  it("are those that arrive at the same moment while other calls are under way", async () => {
    const { askApart, ask, advance, sent, fates } = setUp();
    askApart();
    for (const name of ["A", "B", "C"]) ask(name);
    expect([...fates.values()]).toEqual(Array(CROWD_MIN).fill("alone"));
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

  it("wait less and less often if requests overlap but never arrive together", async () => {
    const { ask, advance, sent, fates } = setUp();
    const calls = 1_000;
    let waited = 0;
    for (let number = 0; number < calls; number += 1) {
      ask(`${number}`, new Promise(() => undefined));
      if (!fates.has(`${number}`)) waited += 1;
      await advance(1);
      expect(fates.get(`${number}`)).toBe("alone");
    }
    expect(waited).toBeGreaterThan(1);
    expect(waited).toBeLessThan(calls / TIMEOUT_MAX + Math.log2(TIMEOUT_MAX) + 1);
    // Now requests meet. From then on, each waits for company again.
    for (let number = 0; sent.length === 0 && number <= TIMEOUT_MAX + 1; number += 1) {
      ask(`A${number}`);
      ask(`B${number}`);
      await advance(1);
    }
    ask("C");
    ask("D");
    await advance(1);
    expect(sent.at(-1)?.requests).toEqual(["C", "D"]);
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
    const names = Array.from({ length: TOGETHER_MAX }, (_, number) => `A${number}`);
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
    // Puts enough calls under way for the next requests to gather.
    await advance(APART_MS);
    for (const name of ["D", "E"]) ask(name);
    await advance(1);
    expect(sent.at(-1)?.requests).toEqual(["D", "E"]);
  });

  it("are kept alive by their opener until they are answered", async () => {
    const { askApart, ask, answerWith, advance, keptAlive } = setUp();
    const { promise, resolve } = Promise.withResolvers<readonly string[]>();
    answerWith(() => promise);
    askApart();
    for (const name of ["A", "B"]) ask(name);
    await advance(1);
    expect(keptAlive).toEqual([{ request: "A", isOver: false }]);
    resolve(["a", "b"]);
    await advance(HOLD_MS);
    expect(keptAlive).toEqual([{ request: "A", isOver: true }]);
  });

  // Race: the platform has killed the opener early, before or after its call left.
  it("fail by their own timers if their opener was killed, and no later request joins it", async () => {
    const { askApart, ask, kill, advance, fates, armed } = setUp();
    askApart();
    for (const name of ["A", "B"]) ask(name);
    expect([...armed].map(({ request }) => request)).toEqual(["A", "B"]);
    kill("A");
    // Puts enough calls under way for the next requests to gather.
    await advance(OPENER_LATE_MS + 1);
    for (const name of ["C", "D"]) ask(name);
    await advance(1);
    expect(["C", "D"].map((name) => fates.get(name))).toEqual(["re C", "re D"]);
    await advance(HOLD_MS);
    expect(fates.get("B")).toBe("broken: the request that made the call has ended");
  });
});
