// The verdict on the cluster's health, with its reasons and advice, in the words of `halo-cache status`.

import type { Verdict } from "../../../worker/admin/verdict.ts";
import { staleMs } from "../live.ts";

export function VerdictBanner({ verdict: { state, summary, problems } }: { readonly verdict: Verdict }) {
  const [worst] = problems;
  const isStale = staleMs.value !== undefined;
  return (
    <section class={`verdict ${isStale ? "unknown" : state}`} aria-label="Health">
      <p role="status">
        <strong>
          {isStale
            ? `Health: unknown. At the last update: ${summary}`
            : summary.replace(/^./, (first) => first.toUpperCase())}
        </strong>
      </p>
      {worst !== undefined && (
        <>
          <ul>
            {problems.map(({ text }) => (
              <li key={text}>{text}</li>
            ))}
          </ul>
          <p>Next: {worst.advice.split("`").map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))}</p>
        </>
      )}
    </section>
  );
}
