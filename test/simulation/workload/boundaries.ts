// Commands whose options have their smallest, largest and oddest valid values. The model of the log judges every outcome
// and every read, and the replicas' states are compared as always. The tables list every option of their command, so a
// new option fails the type check until it has values here. Values stay far below VALUE_BYTES_MAX, to keep runs fast.

import type { Conditions } from "../../../common/keys/conditions.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import {
  CONDITION_VERSIONS_MAX,
  CONTENT_TYPE_BYTES_MAX,
  EXPECTED_VALUE_BYTES_MAX,
  FINGERPRINT_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  METADATA_BYTES_MAX,
  OWNER_CHARS_MAX,
  TAG_CHARS_MAX,
  TAGS_MAX,
  TIME_MS_MAX,
  TTL_MS_MAX,
} from "../../../common/keys/limits.ts";
import type { KeyMutation, MutationHeader } from "../../../durable/store/command.ts";
import type { PurgeStep } from "../../../durable/wire/commands.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { SeededRandom } from "../../support/random.ts";
import type { Report } from "../checkers/report.ts";
import { bytesOf } from "../values.ts";
import type { Actor, WorkloadObject } from "./actor.ts";
import type { CommandOperation } from "./history.ts";

/** For each option, the values to draw. `undefined` leaves the option out. */
type Choices<Options> = { readonly [Name in keyof Required<Options>]: readonly Options[Name][] };
/** The options of a command, without the header and the lifetime. */
type OptionsOf<Kind> = Omit<Extract<KeyMutation, { kind: Kind }>, "kind" | keyof MutationHeader | keyof Lifetime>;

const NAMESPACE = "boundaries";
const NUMBER_MAX = Number.MAX_SAFE_INTEGER;
/**
 * Texts that decoders like to change: a byte order mark, the replacement character, the last code point and a combining
 * mark. Each comes short and long, because decoders choose their method by the length.
 */
const ODD_TEXTS = ["\uFEFF", "\uFFFD", "\u{10FFFF}", "e\u0301"].flatMap((odd) => [odd, odd.padEnd(1_000, "x")]);

const VALUES = [
  ...["", "0", "9223372036854775807", "\uFEFF1"].map(bytesOf),
  Uint8Array.of(0, 0xff),
  new Uint8Array(EXPECTED_VALUE_BYTES_MAX),
];
const CONTENT_TYPES = ["", "t".repeat(CONTENT_TYPE_BYTES_MAX)];
const VERSIONS = ["any", [], [0], Array.from({ length: CONDITION_VERSIONS_MAX }, (_, at) => NUMBER_MAX - at)] as const;
const INTEGERS = ["0", "-1", "9223372036854775807", "-9223372036854775808"];
const DURATIONS_MS = [0, 1, TTL_MS_MAX];
const FLAG = [undefined, false, true];

const CONDITIONS: Choices<Conditions> = {
  ifMatch: VERSIONS,
  ifNoneMatch: VERSIONS,
  ifUnmodifiedSinceMs: [0, NUMBER_MAX],
  ifValue: VALUES,
  sourceVersion: [0, 1, NUMBER_MAX],
};

const LIFETIME: Choices<Lifetime> = {
  ttlMs: DURATIONS_MS,
  expiresAtMs: [0, TIME_MS_MAX],
  staleWhileRevalidateMs: [undefined, ...DURATIONS_MS],
  staleIfErrorMs: [undefined, ...DURATIONS_MS],
  slidingMs: [1, TTL_MS_MAX],
};

/** Parts and fill tokens come from earlier replies: uploads.ts and cache.ts use them. */
const PUT: Choices<Omit<OptionsOf<"put">, "parts" | "fillToken" | "replacedTags">> = {
  value: VALUES,
  contentType: CONTENT_TYPES,
  metadata: [undefined, "", " ", "\u0000", '%"', "m".repeat(METADATA_BYTES_MAX), ...ODD_TEXTS],
  tags: [undefined, [], ["!"], Array.from({ length: TAGS_MAX }, (_, at) => String(at).padEnd(TAG_CHARS_MAX, "~"))],
  returnPrevious: FLAG,
  isEvictable: [undefined, ...FLAG],
  hasExactTags: [undefined, ...FLAG],
};
const APPEND: Choices<OptionsOf<"append">> = { value: VALUES.slice(0, -1), contentType: CONTENT_TYPES };
const DELETE: Choices<Omit<OptionsOf<"delete">, "fillToken" | keyof PurgeStep>> = { returnPrevious: FLAG };
const TOUCH: Choices<Omit<OptionsOf<"touch">, keyof PurgeStep>> = {
  isAccess: [undefined, ...FLAG],
  softens: [undefined, ...FLAG],
};
const INCREMENT: Choices<OptionsOf<"increment">> = {
  by: INTEGERS,
  isFloat: FLAG,
  initial: [undefined, ...INTEGERS],
  min: [undefined, undefined, ...INTEGERS],
  max: [undefined, undefined, ...INTEGERS],
  clamps: FLAG,
};

export class Boundaries implements WorkloadObject {
  readonly name = NAMESPACE;
  readonly keys: readonly string[] = ["k", "\uFEFFk", "\u{10FFFF}", "k".repeat(KEY_BYTES_MAX)].map((key) =>
    storedKey(NAMESPACE, key),
  );
  readonly #operations: CommandOperation[] = [];

  async act(actor: Actor): Promise<void> {
    const { random, world } = actor;
    const key = random.pick(this.keys);
    const isRead = random.chance(0.3);
    const operation = isRead
      ? await actor.get(this.name, key, actor.drawLevel())
      : await actor.write(this.name, mutationOf(actor, key), false);
    this.#operations.push(operation);
    if (!isRead && operation.outcome === "ok") world.coverage.count("command with boundary values applied");
  }

  async readAll(actor: Actor): Promise<void> {
    for (const key of this.keys) this.#operations.push(await actor.get(this.name, key, "strong"));
  }

  /** A read shows exactly what the put of that version has sent. */
  check(reportOf: (checker: string) => Report): void {
    for (const { command: put, told } of this.#operations) {
      if (put.kind !== "put" || told?.kind !== "stored") continue;
      for (const { command, entry } of this.#operations) {
        if (command.key !== put.key || entry?.version !== told.version) continue;
        const sent = JSON.stringify([put.value.join(), put.contentType, put.metadata]);
        const shown = JSON.stringify([entry.value?.join(), entry.contentType, entry.extras?.metadata]);
        if (shown !== sent) reportOf("values come back unchanged")(`${sent} was read as ${shown}`);
      }
    }
  }
}

function mutationOf(actor: Actor, key: string): KeyMutation {
  const { random } = actor;
  const header = headerOf(actor, key);
  const draw = random.next();
  if (draw < 0.1) return { kind: "delete", ...header, ...drawAll(DELETE, random) };
  const timed = { ...header, ...lifetimeOf(random) };
  if (draw < 0.55) return { kind: "put", ...timed, ...drawAll(PUT, random) };
  if (draw < 0.65) return { kind: "append", ...timed, ...drawAll(APPEND, random) };
  if (draw < 0.8) return { kind: "touch", ...timed, ...drawAll(TOUCH, random) };
  return { kind: "increment", ...timed, ...drawAll(INCREMENT, random) };
}

/** Each condition is rare, so that most commands take effect. */
function headerOf(actor: Actor, key: string): MutationHeader {
  const { random } = actor;
  const conditions = Object.entries(drawAll(CONDITIONS, random)).filter(() => random.chance(0.08));
  const id = actor.unique().padEnd(IDEMPOTENCY_KEY_BYTES_MAX, "i");
  const fingerprint = random.pick(["f", "f".repeat(FINGERPRINT_BYTES_MAX)]);
  return {
    slot: slotOf(key),
    key,
    ...Object.fromEntries(conditions),
    idempotency: random.chance(0.3) ? { id, fingerprint } : undefined,
    owner: random.pick([undefined, "o", "o".repeat(OWNER_CHARS_MAX)]),
  };
}

/** One of the combinations that are valid. */
function lifetimeOf(random: SeededRandom): Lifetime {
  const { ttlMs, expiresAtMs, slidingMs, ...windows } = drawAll(LIFETIME, random);
  return random.pick([{}, {}, { ttlMs, ...windows }, { expiresAtMs, ...windows }, { slidingMs }]);
}

function drawAll<Options>(choices: Choices<Options>, random: SeededRandom): Options {
  const drawn = Object.entries<readonly unknown[]>(choices).map(([name, values]) => [name, random.pick(values)]);
  return Object.fromEntries(drawn);
}
