// Hooks for views: one runs an action and reports its result, the other polls a route while the view is shown.

import { useEffect, useState } from "preact/hooks";
import { type Call, callJson, messageOf } from "../api.ts";
import { poll } from "../live.ts";

export interface Action {
  readonly isBusy: boolean;
  readonly problem: string | undefined;
  /** Runs an action. Does nothing while another action runs. */
  run(work: () => Promise<void>): void;
  clear(): void;
}

export function useAction(): Action {
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState<string | undefined>(undefined);
  return {
    isBusy,
    problem,
    clear: () => setProblem(undefined),
    run: (work) => {
      if (isBusy) return;
      setBusy(true);
      setProblem(undefined);
      work()
        .catch((error: unknown) => setProblem(messageOf(error)))
        .finally(() => setBusy(false));
    },
  };
}

export type Polled<T> =
  | { readonly state: "loading" }
  | { readonly state: "failed"; readonly problem: string }
  | { readonly state: "here"; readonly data: T };

interface PollOptions extends Pick<Call, "home"> {
  /** Changing this number makes the hook read the path again at once. */
  readonly revision?: number;
}

/** Reads `path` at once, and then as often as `poll` allows. */
export function usePolled<T>(path: string, everyMs: number, { revision = 0, home }: PollOptions = {}): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ state: "loading" });
  useEffect(() => {
    const ended = new AbortController();
    const read = async () => {
      try {
        setPolled({ state: "here", data: await callJson<T>(path, { signal: ended.signal, home }) });
      } catch (error) {
        if (ended.signal.aborted) return;
        setPolled({ state: "failed", problem: messageOf(error) });
      }
    };
    poll(read, everyMs, ended.signal);
    return () => ended.abort();
  }, [path, everyMs, revision, home]);
  return polled;
}
