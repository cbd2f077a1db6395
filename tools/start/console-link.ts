// Serves the console for `npm start` as `halo-cache console` does, and adds the report on the sample traffic to its stream
// of events.

import { openConsole } from "../../cli/console.ts";
import type { Endpoint } from "../../cli/local/running.ts";
import type { Fetch } from "../../client/wire/transport.ts";
import { SAMPLE_EVENT, type SampleReport } from "../../console/src/sample-report.ts";

/** Starts the console's server. `report` returns undefined without a terminal, where no sample traffic can run. */
export async function openConsoleLink({ url, token }: Endpoint, report: () => SampleReport | undefined) {
  const forward: Fetch = async (target, init) => {
    const response = await fetch(target, init);
    if (response.body === null || new URL(String(target)).pathname !== "/admin/v1/events" || !response.ok)
      return response;
    const events = response.body.pipeThrough(new TextDecoderStream()).pipeThrough(withReports(report));
    return new Response(events.pipeThrough(new TextEncoderStream()), response);
  };
  const { link, close } = await openConsole({ url, token, fetch: forward });
  return { link: `${link}&view=overview`, close };
}

/** Adds the current report after each chunk that ends an event. A report inside an event would break both. */
export function withReports(report: () => SampleReport | undefined): TransformStream<string, string> {
  return new TransformStream({
    transform(chunk, controller) {
      controller.enqueue(chunk);
      const current = chunk.endsWith("\n\n") ? report() : undefined;
      if (current !== undefined) controller.enqueue(`event: ${SAMPLE_EVENT}\ndata: ${JSON.stringify(current)}\n\n`);
    },
  });
}
