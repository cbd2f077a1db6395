// Keeps the current state of the selected home for the whole page, from one stream of events. The stream is reopened
// when it ends, and closed while the page is hidden. A view that is overdue counts as stale, whatever the reason.

import { computed, effect, signal } from "@preact/signals";
import { createParser, type EventSourceMessage } from "eventsource-parser";
import type { ClusterChange, ClusterView, SlotsView } from "../../worker/admin/admin-schemas.ts";
import { isSilent } from "../../worker/admin/shard-status.ts";
import { ApiError, adminChanges, call, callJson, linkedHome, messageOf, signedOutBecause, token } from "./api.ts";
import { type Sample, sampleBetween } from "./rates.ts";
import { SAMPLE_EVENT, type SampleReport } from "./sample-report.ts";
import { confirmed, isFailing } from "./second-read.ts";
import { isOutdated } from "./view-order.ts";

const INTERVAL_MS = 1_000;
/**
 * A view that is older than this, plus the plan's interval, counts as stale. A view waits up to one second for replicas
 * that do not answer. The rest is for a slow network.
 */
const STALE_MS = 5_000;
/** After this long without data, a connection counts as dead. The server sends a heartbeat more often. */
const SILENT_MS = 12_000;
const RETRY_MS_DEFAULT = 1_000;
const RETRY_MS_MAX = 10_000;
/** The longest event. Any view of a cluster is shorter. */
const EVENT_CHARS_MAX = 4_000_000;
/** The most samples to keep: five minutes at one sample a second. */
const SAMPLES_MAX = 300;
const CHANGES_MAX = 200;

export type Link = "connecting" | "live" | "lost" | "paused";

export const view = signal<ClusterView | undefined>(undefined);
export const slots = signal<SlotsView | undefined>(undefined);
export const samples = signal<readonly Sample[]>([]);
/** The latest changes, newest first. */
export const changes = signal<readonly ClusterChange[]>([]);
/**
 * The report on the sample traffic. It is undefined unless the console was opened through `npm start` in a terminal.
 */
export const sampleReport = signal<SampleReport | undefined>(undefined);
export const link = signal<Link>("connecting");
export const linkProblem = signal<string | undefined>(undefined);
/** When the latest view arrived, on this machine's clock. */
const seenMs = signal(0);
const nowMs = signal(Date.now());
/** The latest view from the stream. Rates use only these views, because a second read comes at an irregular time. */
let streamed: ClusterView | undefined;

/** The time between two views on the free plan, whose calls are limited. 0 on the paid plan. */
const planIntervalMs = computed(() => view.value?.planIntervalMs ?? 0);
/** The factor for all polling intervals. Polls slow down twice as much as the stream, so that they add few calls. */
export const slowdown = computed(() => Math.max(1, (2 * planIntervalMs.value) / INTERVAL_MS));
/**
 * A change of this value reopens the stream. On the free plan, where views are rare, the page then shows the operator's
 * own change at once.
 */
const reopenings = computed(() => (planIntervalMs.value > 0 ? adminChanges.value : 0));

export const staleMs = computed(() => {
  const age = nowMs.value - seenMs.value;
  return view.value !== undefined && age > STALE_MS + planIntervalMs.value ? age : undefined;
});

/** Whether a shard with slots is silent, so that totals over all keys are unknown. */
export const isPartlyUnknown = computed(
  () => view.value?.shards.some((one) => one.slots > 0 && isSilent(one)) === true,
);

/** Whether the Directory has not answered, so that its decisions, a pause and the slot moves are unknown. */
export const isDirectorySilent = computed(() => view.value !== undefined && view.value.decisions === undefined);

/** The number of slots to move when the current moves were first seen. It is the total of the progress bar. */
export const movesAtStart = signal(0);
export const slotsToMove = computed(() => {
  const { pending = [], cancelled = [] } = view.value?.moves ?? {};
  return [...pending, ...cancelled].reduce((sum, { slots }) => sum + slots, 0);
});

/** Starts to follow the cluster. Call this once at page load. */
export function startLive(): void {
  setInterval(() => {
    nowMs.value = Date.now();
  }, 500);
  const isVisible = signal(!document.hidden);
  document.addEventListener("visibilitychange", () => {
    isVisible.value = !document.hidden;
  });
  let followed = linkedHome.peek();
  effect(() => {
    if (token.value === undefined || linkedHome.value !== followed) forget();
    followed = linkedHome.value;
    if (token.value === undefined || signedOutBecause.value !== undefined) return;
    if (!isVisible.value) {
      link.value = "paused";
      return;
    }
    void reopenings.value;
    const ended = new AbortController();
    void watch(ended.signal);
    return () => ended.abort();
  });
}

/**
 * Calls `read` at once, and then every `everyMs` times `slowdown`, until `ended`. Skips a turn while the last read
 * still runs, the page is hidden, or the cluster is unreachable. `read` must not reject.
 */
export function poll(read: () => Promise<void>, everyMs: number, ended: AbortSignal): void {
  let isReading = false;
  let turns = Number.POSITIVE_INFINITY;
  const turn = async () => {
    turns += 1;
    if (turns < slowdown.value || isReading || document.hidden || staleMs.value !== undefined) return;
    turns = 0;
    isReading = true;
    await read();
    isReading = false;
  };
  const timer = setInterval(() => void turn(), everyMs);
  ended.addEventListener("abort", () => clearInterval(timer));
  void turn();
}

/** Calls `action` once, at the next view in which the cluster is not failing. Returns a function that cancels this. */
export function onceAvailable(action: () => void): () => void {
  const last = view.peek();
  const cancel = view.subscribe((next) => {
    if (next === last || next === undefined || isFailing(next)) return;
    cancel();
    action();
  });
  return cancel;
}

function forget(): void {
  view.value = undefined;
  streamed = undefined;
  slots.value = undefined;
  samples.value = [];
  changes.value = [];
  sampleReport.value = undefined;
  movesAtStart.value = 0;
  linkProblem.value = undefined;
}

async function watch(signal: AbortSignal): Promise<void> {
  let failures = 0;
  link.value = "connecting";
  while (!signal.aborted) {
    let retryMs = RETRY_MS_DEFAULT;
    try {
      retryMs = await readStream(signal, () => {
        failures = 0;
      });
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError && error.status === 401) return;
      link.value = "lost";
      linkProblem.value = messageOf(error);
      failures += 1;
      retryMs = Math.min(RETRY_MS_MAX, RETRY_MS_DEFAULT * 2 ** Math.min(failures - 1, 5));
    }
    await pause(retryMs, signal);
  }
}

/** Reads one stream to its end. Resolves with the milliseconds to wait before the next stream is opened. */
async function readStream(signal: AbortSignal, onEvent: () => void): Promise<number> {
  const silent = new AbortController();
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(() => silent.abort(new Error("The event stream timed out.")), SILENT_MS);
  };
  let timer: ReturnType<typeof setTimeout> | undefined;
  heard();
  try {
    const either = AbortSignal.any([signal, silent.signal]);
    const response = await call(`/admin/v1/events?interval_ms=${INTERVAL_MS}`, { signal: either });
    if (response.body === null) throw new Error("The event stream has no body.");
    let retryMs = RETRY_MS_DEFAULT;
    const events: EventSourceMessage[] = [];
    const parser = createParser({
      onEvent: (event) => {
        onEvent();
        events.push(event);
      },
      onRetry: (asked) => {
        retryMs = Math.min(RETRY_MS_MAX, asked);
      },
      // If an event is longer than this, the parser throws.
      maxBufferSize: EVENT_CHARS_MAX,
    });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (;;) {
      const { done, value } = await reader.read();
      if (done || signal.aborted) return retryMs;
      heard();
      parser.feed(value);
      for (const event of events.splice(0)) await take(event, either);
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Drops the event once the stream has `ended`, because the user may have selected another home. */
async function take({ event, data }: EventSourceMessage, ended: AbortSignal): Promise<void> {
  if (ended.aborted) return;
  if (event === "change") {
    changes.value = [JSON.parse(data) as ClusterChange, ...changes.value].slice(0, CHANGES_MAX);
  } else if (event === "cluster") {
    const first = JSON.parse(data) as ClusterView;
    if (isOutdated(first, view.value)) return;
    const read = () => {
      // The cluster has just answered. Otherwise the page would turn stale while it waits for an election.
      if (!ended.aborted) seenMs.value = Date.now();
      return callJson<ClusterView>("/admin/v1/cluster", { signal: ended });
    };
    // An outage that the page already shows needs no second read, which would double the calls while it lasts.
    const next = isFailing(view.value) ? first : await confirmed(first, read);
    if (ended.aborted) return;
    takeSample(first);
    if (isOutdated(next, view.value)) return;
    // Only the stream's views have the plan's interval.
    takeView(first.planIntervalMs === undefined ? next : { ...next, planIntervalMs: first.planIntervalMs });
  } else if (event === SAMPLE_EVENT) {
    sampleReport.value = JSON.parse(data) as SampleReport;
  }
}

function takeSample(next: ClusterView): void {
  const last = streamed;
  streamed = next;
  // After a long gap there is no sample, because its rate would be an average over the whole gap.
  const gapMsMax = 4 * STALE_MS + (last?.planIntervalMs ?? 0);
  if (last !== undefined && next.recordedAt > last.recordedAt && next.recordedAt - last.recordedAt < gapMsMax) {
    samples.value = [...samples.value, sampleBetween(last, next)].slice(-SAMPLES_MAX);
  }
}

function takeView(next: ClusterView): void {
  view.value = next;
  seenMs.value = Date.now();
  nowMs.value = seenMs.value;
  link.value = "live";
  linkProblem.value = undefined;
  movesAtStart.value = slotsToMove.value === 0 ? 0 : Math.max(movesAtStart.value, slotsToMove.value);
  if (slots.value?.epoch !== next.epoch) void readSlots();
}

let isReadingSlots = false;

/** Reads the owners of the slots. They change only with the epoch, so events leave them out. */
async function readSlots(): Promise<void> {
  if (isReadingSlots) return;
  isReadingSlots = true;
  try {
    const home = linkedHome.peek();
    const read = await callJson<SlotsView>("/admin/v1/slots");
    // Drops the result if the user has selected another home meanwhile. That home may have the same epoch, so the page
    // would keep showing the wrong slots.
    if (home !== linkedHome.peek()) return;
    // An isolate that cannot reach the Directory answers from its own topology, which may be older than the view's.
    if (slots.peek() === undefined || read.epoch >= (view.peek()?.epoch ?? 0)) slots.value = read;
  } catch {
    // The next view starts another attempt.
  } finally {
    isReadingSlots = false;
  }
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    signal.addEventListener("abort", () => {
      clearTimeout(timer);
      resolve();
    });
  });
}
