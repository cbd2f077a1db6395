// A set of pages that transactions replace as a whole, and purges of their tag or prefix. A transaction never reads pages
// of two editions. A purge removes every edition that was visible before it, even where that was still an intent.

import type { PurgeScope } from "../../../durable/store/command.ts";
import type { Attempt } from "../../../verification/checkers/transactions/attempt.ts";
import type { Report } from "../checkers/report.ts";
import { bytesOf, textOf } from "../values.ts";
import type { Actor, WorkloadObject } from "../workload/actor.ts";
import { getOf, target, transact } from "./requests.ts";

/** The tag of the pages, and the prefix of their keys. */
export const PAGE = "page";
const SCOPES: readonly PurgeScope[] = [
  { kind: "tag", namespace: "", tag: PAGE },
  { kind: "prefix", namespace: "", prefix: PAGE },
];

type Span = Pick<Attempt, "callMs" | "returnMs">;

export class Pages implements WorkloadObject {
  readonly keys: readonly string[];
  readonly #editions = new Map<string, Attempt>();
  readonly #purges: Span[] = [];
  /** `editions`: one for each page that exists. */
  readonly #reads: (Span & { readonly editions: readonly string[] })[] = [];

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }

  async act(actor: Actor): Promise<void> {
    if (actor.random.chance(0.6)) await this.#publish(actor);
    if (actor.random.chance(0.3)) await this.#purge(actor);
    await this.readAll(actor);
  }

  async readAll(actor: Actor): Promise<void> {
    const { told, ...span } = await transact(actor, { onSuccess: this.keys.map(getOf) });
    const editions = told?.results.flatMap((one) =>
      one.kind === "value" && one.found ? [textOf(one.found.value)] : [],
    );
    if (editions !== undefined) this.#reads.push({ ...span, editions });
  }

  check(reportOf: (checker: string) => Report): void {
    for (const read of this.#reads) {
      const problem = this.#problemOf(read, read.editions);
      if (problem === undefined) continue;
      reportOf("purges and transactions")(`the read of [${read.editions}] at ${read.callMs.toFixed(1)} ${problem}`);
      return;
    }
  }

  #problemOf(read: Span, editions: readonly string[]): string | undefined {
    const [edition] = editions;
    if (edition === undefined) return undefined;
    const written = this.#editions.get(edition);
    if (written === undefined || written.outcome === "fail") return "shows a failed transaction";
    if (editions.some((other) => other !== edition)) return "mixes editions";
    const witnesses = [written, ...this.#reads.filter((other) => other.editions.includes(edition))];
    const visibleMs = Math.min(...witnesses.map(({ returnMs }) => returnMs));
    const isPurged = this.#purges.some(({ callMs, returnMs }) => visibleMs <= callMs && returnMs <= read.callMs);
    return isPurged ? "undoes a purge" : undefined;
  }

  async #publish(actor: Actor): Promise<void> {
    const edition = actor.unique();
    const page = { kind: "put", value: bytesOf(edition), contentType: "text/plain", tags: [PAGE] } as const;
    const onSuccess = actor.random.shuffled(this.keys).map((key) => ({ ...page, ...target(key) }));
    this.#editions.set(edition, await transact(actor, { onSuccess }));
  }

  async #purge(actor: Actor): Promise<void> {
    const callMs = actor.nowMs;
    const answer = await actor.orGone(actor.client.purge([actor.random.pick(SCOPES)], false));
    if ("status" in answer || answer.some(({ result }) => result.status !== "ok")) return;
    actor.world.coverage.count("purge acknowledged by all shards");
    this.#purges.push({ callMs, returnMs: actor.nowMs });
  }
}
