// NearCache answers as the replica would: one app with NearCache and one without get the same requests for the same values.

import fc from "fast-check";
import { expect, test } from "vitest";
import { shown } from "../../../../durable/shard/reads/shown.ts";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { Entry } from "../../../../durable/store/model/entry.ts";
import type { FillReply, ReadReply, ReadRequest, WriteReply } from "../../../../durable/wire/protocol.ts";
import { EVENTUAL_MS } from "../../../../worker/near-cache/serving.ts";
import { scaled } from "../../../support/effort.ts";
import { setUp } from "../fake-edge.ts";
import { from } from "../fake-world.ts";

const ANSWER_MS = 3;

/** One key. Like the real replica, this one leaves out what the request does not want. */
class Replica {
  #entry: Entry | undefined;
  #version = 0;

  read({ omitValue, omitValueOfVersions, maxStaleMs }: Partial<ReadRequest>): ReadReply & { status: "ok" } {
    const entry = this.#entry;
    const isOmitted =
      omitValue === true || (entry !== undefined && omitValueOfVersions?.includes(entry.version) === true);
    return {
      status: "ok",
      level: "eventual",
      clockMs: 0,
      from: from(1, "follower", 1, this.#version),
      entry: entry === undefined ? undefined : shown(entry, isOmitted, maxStaleMs, 0),
      staleMs: 0,
    };
  }

  fill(): FillReply {
    return this.read({});
  }

  write(mutation: KeyMutation): WriteReply {
    const version = ++this.#version;
    const by = from(0, "leader", 1, version);
    if (mutation.kind !== "put") {
      this.#entry = undefined;
      return { status: "ok", outcome: { kind: "deleted", existed: true }, from: by, clockMs: 0 };
    }
    const { value, contentType } = mutation;
    this.#entry = { version, contentType, value, createdMs: 0, modifiedMs: 0 } as Entry;
    return { status: "ok", outcome: { kind: "stored", version, created: true }, from: by, clockMs: 0 };
  }
}

function edgeOn(replica: Replica, hasNearCache: boolean) {
  const edge = setUp(
    { HALO_DEFAULT_CONSISTENCY: "eventual" },
    hasNearCache ? { nearCache: { shared: undefined, background: (work) => void work } } : {},
  );
  edge.port.onRead = (_, request) =>
    new Promise((resolve) => edge.clock.after(ANSWER_MS, () => resolve(replica.read(request))));
  edge.port.onFill = () => replica.fill();
  edge.port.onWrite = (_, { mutation }) => replica.write(mutation);
  const ask = async (method: string, headers: Record<string, string>, body?: Uint8Array) => {
    const reply = edge.call(method, "/v1/kv/k", headers, body);
    let isDone = false;
    const end = () => {
      isDone = true;
    };
    reply.then(end, end);
    while (!isDone) await edge.clock.pass(1);
    return reply;
  };
  return { ...edge, ask };
}

/** These headers name the replica and the time of the answer, so they may differ. */
const HEADERS_OF_THE_ANSWERER = new Set([
  "accept-ranges",
  "age",
  "halo-consistency",
  "halo-served-by",
  "server-timing",
]);

async function contentOf(reply: Response) {
  const headers = [...reply.headers].filter(([name]) => !HEADERS_OF_THE_ANSWERER.has(name)).sort();
  const body = new Uint8Array(await reply.arrayBuffer());
  return { status: reply.status, headers, bytes: body.byteLength, first: body[0], last: body.at(-1) };
}

type Step =
  | { readonly kind: "put"; readonly bytes: number }
  | { readonly kind: "delete" }
  | { readonly kind: "wait"; readonly ms: number }
  | { readonly kind: "read"; readonly reads: readonly { method: string; headers: Record<string, string> }[] };

const tag = fc.integer({ min: 1, max: 4 }).map((version) => `"${version}"`);
const date = fc.constantFrom("Thu, 01 Jan 1970 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT");
const headers = fc
  .record(
    {
      "If-None-Match": fc.oneof(tag, fc.constant("*"), fc.constant('"1", "2", "3"')),
      "If-Match": fc.oneof(tag, fc.constant("*")),
      "If-Modified-Since": date,
      "If-Unmodified-Since": date,
      Range: fc.constantFrom("bytes=0-1", "bytes=-1", "bytes=3-", "bytes=900000-"),
      "If-Range": fc.oneof(tag, date),
      "Halo-Consistency": fc.constantFrom("eventual", "bounded=300", "strong"),
      "Cache-Control": fc.constant("max-stale=5"),
      "Halo-Fill": fc.constant("lease"),
    },
    { requiredKeys: [] },
  )
  .map((found) => found as Record<string, string>);
const read = fc.record({ method: fc.constantFrom("GET", "GET", "GET", "HEAD"), headers });
/** Most requests, and repeated requests of the same client. */
const usual = fc.record({
  method: fc.constant("GET"),
  headers: fc.oneof(fc.constant({}), fc.record({ "If-None-Match": tag })),
});
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 2,
    arbitrary: fc.constantFrom(0, 5, 70_000).map((bytes): Step => ({ kind: "put", bytes })),
  },
  { weight: 1, arbitrary: fc.constant<Step>({ kind: "delete" }) },
  {
    weight: 3,
    arbitrary: fc.constantFrom(1, 600, EVENTUAL_MS + 1).map((ms): Step => ({ kind: "wait", ms })),
  },
  {
    weight: 6,
    arbitrary: fc
      .array(fc.oneof(usual, read), { minLength: 1, maxLength: 3 })
      .map((reads): Step => ({ kind: "read", reads })),
  },
);

const get = (headers: Record<string, string> = {}): Step => ({ kind: "read", reads: [{ method: "GET", headers }] });
/** A conditional read leaves an entry without a value. */
const WITHOUT_VALUE: Step[] = [{ kind: "put", bytes: 5 }, get({ "If-None-Match": '"1"' }), get()];

test("NearCache answers as the replica would, for any conditions, ranges and earlier requests", async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 3, maxLength: 20 }), async (steps) => {
      const replica = new Replica();
      const [near, plain] = [edgeOn(replica, true), edgeOn(replica, false)];
      for (const one of steps) {
        if (one.kind === "put") await near.ask("PUT", {}, new Uint8Array(one.bytes).fill(65));
        else if (one.kind === "delete") await near.ask("DELETE", {});
        else if (one.kind === "wait") await near.clock.pass(one.ms);
        else {
          const asked = (edge: typeof near) =>
            Promise.all(one.reads.map(async ({ method, headers }) => contentOf(await edge.ask(method, headers))));
          expect(await asked(near)).toEqual(await asked(plain));
        }
      }
    }),
    { numRuns: scaled(100, 15), examples: [[WITHOUT_VALUE]] },
  );
});
