// How the report on the sample traffic joins the cluster's stream of events.

import { createParser } from "eventsource-parser";
import { expect, test } from "vitest";
import { withReports } from "../../../tools/start/console-link.ts";

test("a report never lands inside an event, wherever the stream is cut into chunks", async () => {
  const stream = 'event: cluster\ndata: {"epoch":1}\n\n';
  const report = { acknowledgedWrites: 1, failedRequests: 0, longestPauseMs: 2, steps: [] };
  for (let cut = 1; cut < stream.length - 1; cut += 1) {
    const events: unknown[] = [];
    const parser = createParser({ onEvent: ({ event, data }) => events.push([event, JSON.parse(data)]) });
    const chunks = ReadableStream.from([stream.slice(0, cut), stream.slice(cut)]);
    for await (const chunk of chunks.pipeThrough(withReports(() => report))) parser.feed(chunk);
    expect(events).toEqual([
      ["cluster", { epoch: 1 }],
      ["sample", report],
    ]);
  }
});
