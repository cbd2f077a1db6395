// Sends writes through each method of the client that can make them, and records what the caller learns.

import { itemResultsOf } from "../../../../../client/adapters/conditions.ts";
import type { Halo, ItemResult, Operation } from "../../../../../client/index.ts";
import { asTouch } from "../../../../support/touch.ts";
import { type CallError, FAILURES } from "../../call.ts";
import type { Visit } from "../../visit.ts";
import type { Attempt, History, WriteRecord } from "./history.ts";
import type { Answer, Write } from "./model.ts";

/**
 * `previous`: `getAndSet` or `getAndDelete`. `onSuccess` and `onFailure`: that branch of a transaction. The first three
 * send one write.
 */
export type WriteMethod = "plain" | "previous" | "setStream" | "setMany" | "batch" | "onSuccess" | "onFailure";

type Result = NonNullable<Attempt["result"]>;

const ANSWERS = ["HaloPreconditionFailedError", "HaloCounterError", "HaloTransactionFailedError"];

export async function sendWrites(visit: Visit, history: History, method: WriteMethod, writes: readonly WriteRecord[]) {
  const { space } = history;
  const first = writes[0] as WriteRecord;
  // Short attempts make the client retry writes that have been applied.
  const attemptMs = visit.random.chance(0.08) ? visit.random.pick([30, 100, 300]) : undefined;
  const halo = visit.client(space, { ...first.defaults, attemptMs });
  const texts = writes.map(
    ({ op, key, value, options }) => `${op} ${key} ${value.slice(0, 20)} ${JSON.stringify(options)}`,
  );
  const [label, needs] = [`${method}: ${texts.join(", ")}`, writes.map(({ key }) => key)];
  let attempts: Attempt[] = [];
  let results: readonly Result[] = [];
  const send = async () => {
    if (method === "batch") {
      const items = await itemResultsOf(halo.batch(writes.map((write) => operationOf(visit, write))));
      results = items.map(resultOfItem);
      for (const item of items) if (!item.ok && !ANSWERS.includes(item.error.name)) throw item.error;
    } else if (method === "onSuccess" || method === "onFailure") {
      const compare = method === "onSuccess" ? [] : [{ key: first.key, ifVersion: 2 ** 52 }];
      const operations = writes.map((write) => operationOf(visit, write));
      const branches = method === "onSuccess" ? { onSuccess: operations } : { onSuccess: [], onFailure: operations };
      const { idempotencyKey } = first.options;
      results = (await halo.transaction({ compare, ...branches }, { idempotencyKey })).results.map(answerOf);
    } else if (method === "setMany") {
      const entries = writes.map(({ key, value }) => [key, value] as const);
      results = (await halo.setMany(entries, visit.app.text, first.options)).map(answerOf);
    } else results = [await sendOne(visit, halo, method, first)];
    return JSON.stringify(results);
  };
  const role = attemptMs === undefined ? "client" : "impatient";
  const coordinator = method === "onSuccess" || method === "onFailure" ? first.key : undefined;
  const spec = { label, space, needs, coordinator, kind: "write", role, expects: ANSWERS } as const;
  const { error } = await visit.call(spec, send, (call) => {
    attempts = writes.map(() => ({ call }));
    for (const [at, write] of writes.entries()) write.attempts.push(attempts[at] as Attempt);
    // These methods read the value first, which renews a sliding lifetime.
    const covers = (key: string) => key === first.key;
    if (method === "previous") history.reads.push({ call, covers, boundMs: 0, found: new Map() });
  });
  for (const [at, attempt] of attempts.entries()) attempt.result = results[at] ?? resultOfError(error as CallError, at);
}

async function sendOne({ app, random }: Visit, halo: Halo, method: WriteMethod, write: Write): Promise<Answer> {
  const { op, key, value, options } = write;
  if (method === "previous") {
    const taken =
      op === "set" ? halo.getAndSet(key, value, app.text, options) : halo.getAndDelete(key, app.text, options);
    return { value: await taken };
  }
  const stream = () => {
    const bytes = new TextEncoder().encode(value);
    const cut = random.below(bytes.length);
    return new ReadableStream({
      start(controller) {
        for (const chunk of [bytes.slice(0, cut), bytes.slice(cut)]) controller.enqueue(chunk);
        controller.close();
      },
    });
  };
  const methods: Record<Write["op"], () => Promise<unknown>> = {
    set: () =>
      method === "setStream"
        ? halo.setStream(key, stream, { ...options, contentType: app.text.contentType })
        : halo.set(key, value, app.text, options),
    delete: () => halo.delete(key, options),
    touch: () => halo.touch(key, asTouch(options)),
    append: () => halo.append(key, value, options),
    increment: () => halo.incrementEntry(key, Number(value), options),
    incrementFloat: () => halo.incrementFloatEntry(key, Number(value), options),
  };
  return answerOf(await methods[op]());
}

function operationOf(
  { app }: Visit,
  { op, key, value, options: { idempotencyKey: _, ...options } }: Write,
): Operation<unknown> {
  if (op === "set") return app.op.set(key, value, app.text, options);
  if (op === "append") return app.op.append(key, value, options);
  if (op === "delete") return app.op.delete(key, options);
  if (op === "touch") return app.op.touch(key, asTouch(options));
  return app.op.incrementEntry(key, Number(value), options);
}

/** A delete returns a boolean, and a touch a version or nothing. */
function answerOf(result: unknown): Answer {
  if (result === undefined) return { problem: "not-found" };
  if (typeof result === "boolean") return { exists: result };
  if (typeof result === "number") return { version: result };
  const { version, created, value } = Object(result);
  return { version, exists: !created, ...(value !== undefined && { value: `${value}` }) };
}

function resultOfItem(item: ItemResult<unknown>): Result {
  return item.ok ? answerOf(item.value) : resultOfError(item.error, 0);
}

/** What the error of a call says about the write at this position. */
function resultOfError(error: CallError, position: number): Result {
  const { name, slug, version, results, at, problem } = Object(error);
  if (name === "HaloBatchError") return resultOfItem(results[position]);
  if (name === "HaloTransactionFailedError") return at === position ? { problem } : "refused";
  if (name === "HaloPreconditionFailedError") return { problem: slug, version };
  if (name === "HaloCounterError") return { problem: slug };
  return FAILURES[name] === "refused" ? "refused" : "unknown";
}
