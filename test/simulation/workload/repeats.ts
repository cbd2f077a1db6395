// Writes with an idempotency key that any client sends again much later. Within a day the shard must repeat its first answer. After that it
// may have forgotten the write, and apply it again.

import type { KeyMutation, Outcome } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Report } from "../checkers/report.ts";
import { bytesOf } from "../values.ts";
import type { Actor, WorkloadObject } from "./actor.ts";
import { inWords } from "./history.ts";

/** The day that docs/use/api.md promises, less the difference between the clocks of two leaders. */
const REMEMBERED_MS = 24 * 60 * 60 * 1_000 - 20_000;
/** Callers with limited rights. Those of all other objects are administrators, and share the table of outcomes with these. */
const OWNERS = ["token:a", "token:b"];
/** Clients repeat one of this many newest writes. */
const REPEATED_MAX = 20;

interface Sent {
  readonly mutation: KeyMutation;
  readonly invokedMs: number;
  /** The first answer that reached a client. */
  told?: Outcome;
}

export class Repeats implements WorkloadObject {
  readonly name = "repeats";
  readonly keys: readonly string[] = ["repeated-counter", "repeated-value"];
  readonly #sent: Sent[] = [];
  readonly #broken: string[] = [];
  readonly #repeatedMax: number;
  readonly #rememberedMs: number;

  /** `isTableSmall`: the shard may forget any of the writes, and clients repeat any. Then LogModel alone checks the answers. */
  constructor(isTableSmall = false) {
    this.#repeatedMax = isTableSmall ? Number.POSITIVE_INFINITY : REPEATED_MAX;
    this.#rememberedMs = isTableSmall ? 0 : REMEMBERED_MS;
  }

  async act(actor: Actor): Promise<void> {
    const { random } = actor;
    const known = random.chance(0.5) ? this.#known(actor) : undefined;
    const sent = known ?? { mutation: this.#new(actor), invokedMs: actor.nowMs };
    if (known === undefined) this.#sent.push(sent);
    else actor.world.coverage.count("idempotent write sent again");
    const { told } = await actor.write(this.name, sent.mutation, false);
    if (told === undefined) return;
    const isRemembered = actor.nowMs - sent.invokedMs < this.#rememberedMs;
    if (sent.told !== undefined && isRemembered && inWords(told) !== inWords(sent.told)) {
      this.#broken.push(`${inWords(sent.mutation)} came to ${inWords(sent.told)}, and sent again to ${inWords(told)}`);
    }
    sent.told ??= told;
  }

  async readAll(actor: Actor): Promise<void> {
    for (const key of this.keys) await actor.get(this.name, key, "strong");
  }

  /** At the end. */
  judge(report: Report): void {
    for (const message of this.#broken) report(message);
  }

  /** If the shard has forgotten outcomes, every second pick is one that it will forget soon. */
  #known({ random, world }: Actor): Sent | undefined {
    const newest = this.#sent.slice(-this.#repeatedMax);
    const { model } = world.checks.truthOf(world.view.ownerOf(slotOf(this.keys[0] ?? "")).shard);
    const oldest = random.chance(0.5) ? model.oldestRemembered(random.below(4)) : undefined;
    const known = newest.find(({ mutation }) => oldest !== undefined && mutation.idempotency?.id === oldest);
    return known ?? (newest.length > 0 ? random.pick(newest) : undefined);
  }

  #new(actor: Actor): KeyMutation {
    const [counter = "", value = ""] = this.keys;
    const id = actor.unique();
    const header = { idempotency: { id, fingerprint: id }, owner: actor.random.pick(OWNERS) };
    if (actor.random.chance(0.6)) {
      return { kind: "increment", slot: slotOf(counter), key: counter, by: "1", ...header };
    }
    const put = {
      kind: "put",
      slot: slotOf(value),
      key: value,
      value: bytesOf(id),
      contentType: "text/plain",
    } as const;
    return { ...put, returnPrevious: true, ...header };
  }
}
