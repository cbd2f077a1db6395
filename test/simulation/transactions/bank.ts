// Accounts on all shards, between which transactions move money with counters.

import type { Outcome } from "../../../durable/store/command.ts";
import { checkBank, type Statement, type Transfer } from "../../../verification/checkers/transactions/bank.ts";
import type { Report } from "../checkers/report.ts";
import { textOf } from "../values.ts";
import type { Actor, WorkloadObject } from "../workload/actor.ts";
import { doneSince, getOf, reportFirst, target, transact } from "./requests.ts";

/** The balance of an account that was never written. */
const OPENING_BALANCE = 100;

export class Bank implements WorkloadObject {
  readonly keys: readonly string[];
  readonly #transfers: Transfer[] = [];
  readonly #statements: Statement[] = [];

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }

  async act(actor: Actor): Promise<void> {
    const draw = actor.random.next();
    if (draw < 0.6) await this.#transfer(actor);
    else if (draw < 0.8) await this.#audit(actor);
    else await this.readAll(actor);
  }

  /** Reads each account by itself, in two rounds. If no version changes in between, the checker adds them up. */
  async readAll(actor: Actor): Promise<void> {
    await Promise.all(this.keys.map((key) => this.#read(actor, key)));
    await Promise.all(this.keys.map((key) => this.#read(actor, key)));
  }

  check(reportOf: (checker: string) => Report): void {
    const history = { transfers: this.#transfers, statements: this.#statements };
    reportFirst(checkBank({ accounts: this.keys, openingBalance: OPENING_BALANCE, ...history }).violations, reportOf);
  }

  /** Amounts are so large that some transfers fail for lack of money. */
  async #transfer(actor: Actor): Promise<void> {
    const [from = "", to = ""] = actor.random.shuffled(this.keys);
    const amount = 1 + actor.random.below(OPENING_BALANCE / 2);
    const add = (key: string, by: number) =>
      ({ kind: "increment", ...target(key), by: `${by}`, initial: `${OPENING_BALANCE}`, min: "0" }) as const;
    const sent = await transact(actor, { onSuccess: actor.random.shuffled([add(from, -amount), add(to, amount)]) });
    this.#transfers.push({ ...sent, from, to, amount });
  }

  async #audit(actor: Actor): Promise<void> {
    const { told, callMs } = await transact(actor, { onSuccess: this.keys.map(getOf) });
    if (told === undefined) return;
    const accounts = Object.fromEntries(this.keys.map((key, at) => [key, accountOf(told.results[at])]));
    this.#statements.push({ ...doneSince(actor, callMs), accounts });
  }

  async #read(actor: Actor, key: string): Promise<void> {
    const { told, invokedMs } = await actor.get("bank", key, "strong");
    if (told !== undefined)
      this.#statements.push({ ...doneSince(actor, invokedMs), accounts: { [key]: accountOf(told) } });
  }
}

function accountOf(result: Outcome | undefined): Statement["accounts"][string] {
  if (result?.kind !== "value") return { balance: Number.NaN, version: 0 };
  const { value, version = 0 } = result.found ?? {};
  return { balance: value === undefined ? OPENING_BALANCE : Number(textOf(value)), version };
}
