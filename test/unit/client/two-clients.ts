// Two clients of one test Halo, for operations that send several requests. A test lets the other client write between
// two requests of the first, or refuses one of them. test/MULTI-REQUEST.md lists these operations.

import { expect, onTestFinished } from "vitest";
import { Halo } from "../../../client/index.ts";
import { utf8 } from "../../../client/wire/codec.ts";
import type { HaloRequest, HaloResponse } from "../../../client/wire/transport.ts";
import {
  PROBLEM_CONTENT_TYPE,
  PROBLEMS,
  type ProblemSlug,
  problem,
  problemBody,
} from "../../../common/http/problem.ts";
import { createTestHalo } from "../../../testing/index.ts";

interface Step {
  readonly start: string;
  /** Returns the reply, or undefined to let Halo answer. */
  readonly run: () => Promise<HaloResponse | undefined>;
}

interface Script {
  /** Runs `work` before Halo gets the request. */
  before(start: string, work: () => Promise<unknown>): Script;
  /** Lets the request pass, so that the next step applies to a later one. */
  allow(start: string): Script;
  /** Answers the request with a problem, by default `unavailable`. Halo does not get the request. */
  refuse(start: string, slug?: ProblemSlug): Script;
}

/**
 * Returns a client without retries, and a script for its requests. Each step of the script applies to the next request
 * whose method and path begin with `start`, such as `PUT /v1/kv/a`. The test fails unless it reaches all steps in order.
 */
export function twoClients() {
  const other = createTestHalo();
  const steps: Step[] = [];
  onTestFinished(() =>
    expect(
      steps.map(({ start }) => start),
      "steps that were not reached",
    ).toEqual([]),
  );
  async function request(sent: HaloRequest): Promise<HaloResponse> {
    const isNext = steps[0] !== undefined && `${sent.method} ${sent.path}`.startsWith(steps[0].start);
    return (isNext ? await steps.shift()?.run() : undefined) ?? (await other.binding.request(sent));
  }
  const script: Script = {
    before(start, work) {
      steps.push({ start, run: () => work().then(() => undefined) });
      return script;
    },
    allow: (start) => script.before(start, () => Promise.resolve()),
    refuse(start, slug = "unavailable") {
      const body = utf8(problemBody(problem(slug, "the test has refused the request")));
      const headers = { "content-type": PROBLEM_CONTENT_TYPE };
      steps.push({ start, run: async () => ({ status: PROBLEMS[slug].status, headers, body }) });
      return script;
    },
  };
  return { halo: new Halo({ binding: { request }, retry: { attemptsMax: 1 }, onError() {} }), other, script };
}
