// Transactions in both forms, within a shard and across shards, beside single reads and writes. Some append to lists, and
// are checked for strict serializability. The others move money between accounts that must not be overdrawn.

import type { Halo, TransactionOptions } from "../../../../client/index.ts";
import type { Attempt } from "../../../../verification/checkers/transactions/attempt.ts";
import { checkBank, type Statement, type Transfer } from "../../../../verification/checkers/transactions/bank.ts";
import { checkStrictSerializability } from "../../../../verification/checkers/transactions/strict-serializability.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Call, type CallSpec, type Space, settledMs } from "../call.ts";
import { boundMsOf, drawConsistency, drawOptions, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { mustInclude } from "./freshness.ts";
import type { Workload } from "./workload.ts";

/** What a call has read and appended, by key. */
interface Effects {
  reads: Record<string, readonly string[]>;
  appends: Record<string, string>;
  /** Present for a single read. */
  readonly boundMs?: number;
}

/** The value of the call says whether it has committed. */
type Recorded<T> = { readonly call: Call<boolean>; readonly details: T };

const OPENING_BALANCE = 20;
const REFUSALS = ["HaloConflictError", "HaloTransactionFailedError", "RangeError"];

export const transactions = (world: World, random: SeededRandom): Workload => new Transactions(world, random);

class Transactions implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #lists: readonly string[];
  readonly #accounts: readonly string[];
  readonly #history: Recorded<Effects>[] = [];
  readonly #weakReads: Recorded<Effects>[] = [];
  readonly #transfers: Recorded<Omit<Transfer, keyof Attempt>>[] = [];
  readonly #statements: Recorded<{ accounts: Statement["accounts"] }>[] = [];
  readonly #startMs: number;
  #serial = 0;

  constructor(world: World, random: SeededRandom) {
    const taggedShare = random.pick([0, 0, 0.5, 1]);
    const keys = (name: string, length: number) =>
      Array.from({ length }, (_, at) => `${random.chance(taggedShare) ? "{t}" : ""}${name}${at}.${random.below(100)}`);
    this.#world = world;
    this.#space = world.addSpace("transactions", drawOptions(random, { evict: [false] }));
    this.#lists = keys("list", 4 + random.below(6));
    this.#accounts = keys("account", 3 + random.below(3));
    this.#startMs = world.nowMs;
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const keys = random.shuffled(this.#lists).slice(0, 1 + random.below(3));
    const steps = {
      function: () => this.#runFunction(visit, keys),
      operations: () => this.#runOperations(visit, keys, random.pick([0, 0.7, 0.7])),
      single: () => this.#runSingle(visit, keys[0] as string),
      transfer: () => this.#transfer(visit),
      statement: () => this.#readAccounts(visit),
    };
    const name = drawVariant(random, { function: 2, operations: 3, single: 4, transfer: 1.5, statement: 0.7 });
    return steps[name]().then(() => (random.chance(0.2) ? steps.single() : undefined));
  }

  async audit(visit: Visit): Promise<void> {
    await Promise.all([this.#runOperations(visit, this.#lists, 0), this.#readAccounts(visit)]);
  }

  judge(): void {
    const attempts = <T>(all: readonly Recorded<T>[]) =>
      all.map(({ call, details }, client): T & Attempt => {
        const outcome = call.outcome === "unknown" ? "unknown" : call.value ? "ok" : "fail";
        return {
          ...details,
          client,
          outcome,
          callMs: call.startMs - this.#startMs,
          returnMs: settledMs(call) - this.#startMs,
        };
      });
    const answered = <T>(all: readonly Recorded<T>[]) => attempts(all).filter(({ outcome }) => outcome === "ok");
    const [transfers, statements] = [attempts(this.#transfers), answered(this.#statements)];
    for (const { checker, message, evidence } of [
      ...checkStrictSerializability(attempts(this.#history), answered(this.#weakReads)),
      ...checkBank({ accounts: this.#accounts, openingBalance: OPENING_BALANCE, transfers, statements }).violations,
    ]) {
      this.#world.violation("safety", checker, [message, ...evidence.slice(-4)].join("\n"));
    }
    for (const read of this.#weakReads) this.#checkBound(read);
  }

  #checkBound({ call, details: { reads, boundMs = 0 } }: Recorded<Effects>): void {
    const owed = this.#history.filter((write) => mustInclude(call, boundMs, write.call));
    for (const [key, list] of Object.entries(reads)) {
      const missing = owed.flatMap(({ details }) => details.appends[key] ?? []).filter((one) => !list.includes(one));
      if (missing.length > 0)
        this.#world.violation("safety", "read exceeds its bound", `${key} lacks ${missing} (${boundMs} ms)`, { call });
    }
  }

  /** Each run appends its own element, so a run that was repeated must leave no trace. */
  #runFunction(visit: Visit, keys: readonly string[]) {
    const { random, app } = visit;
    const effects: Effects = { reads: {}, appends: {} };
    const written = keys.filter(() => random.chance(0.6));
    const end = drawVariant(random, { commit: 8, abort: 1, throw: 1 });
    const options = drawOptions<TransactionOptions>(random, { runsMax: [1, 2, 4], deadlineMs: [], signal: [] }, 0.9);
    return this.#call(visit, `function (${end})`, keys, this.#history, effects, (halo) =>
      halo.transaction(async (tx) => {
        const element = `e${this.#serial++}`;
        if (random.chance(0.7)) await tx.getMany(keys, app.text);
        const reads: Effects["reads"] = {};
        for (const key of keys) reads[key] = listOf(await tx.get(key, app.text));
        for (const key of written) tx.set(key, `${[...(reads[key] ?? []), element].join(" ")} `, app.text);
        effects.reads = reads;
        if (end === "throw") throw new RangeError("the function has failed");
        if (end === "abort") return tx.abort(true);
        effects.appends = Object.fromEntries(written.map((key) => [key, element]));
        return true;
      }, options),
    );
  }

  /** A comparison with a known result chooses the branch. The other branch appends an element that must never appear. */
  #runOperations(visit: Visit, keys: readonly string[], writeShare: number) {
    const { random, app } = visit;
    const [element, holds] = [`e${this.#serial++}`, random.chance(0.7)];
    const written = keys.filter(() => random.chance(writeShare));
    const effects: Effects = { reads: {}, appends: Object.fromEntries(written.map((key) => [key, element])) };
    const compared = random.pick(this.#lists);
    const branch = (isTaken: boolean) => [
      ...keys.map((key) => app.op.get(key, app.text)),
      ...written.map((key) => app.op.append(key, `${isTaken ? element : "wrong-branch"} `)),
    ];
    return this.#call(visit, `operations (${element})`, [compared, ...keys], this.#history, effects, async (halo) => {
      const compare = [{ key: compared, ...(holds ? { ifNotVersion: 2 ** 52 } : { ifValue: "never" }) }];
      const { succeeded, results } = await halo.transaction({
        compare,
        onSuccess: branch(holds),
        onFailure: branch(!holds),
      });
      if (succeeded !== holds) this.#world.violation("safety", "wrong branch", JSON.stringify(compare));
      effects.reads = Object.fromEntries(keys.map((key, at) => [key, listOf(results[at] as string | undefined)]));
      return true;
    });
  }

  #runSingle(visit: Visit, key: string) {
    const element = visit.random.chance(0.25) ? `e${this.#serial++}` : undefined;
    const consistency = drawConsistency(visit.random);
    const effects: Effects = { reads: {}, appends: element ? { [key]: element } : {}, boundMs: boundMsOf(consistency) };
    const into = element || consistency === "strong" ? this.#history : this.#weakReads;
    return this.#call(visit, element ? `append ${element}` : "read", [key], into, effects, async (halo) => {
      if (element) await halo.append(key, `${element} `);
      else effects.reads[key] = listOf(await halo.get(key, visit.app.text, { consistency }));
      return true;
    });
  }

  /** If the debit fails, the credit must not be applied either. */
  #transfer(visit: Visit) {
    const { random, app } = visit;
    const [from, to] = random.shuffled(this.#accounts) as [string, string];
    const amount = 1 + random.below(OPENING_BALANCE);
    const add = (key: string, by: number) => app.op.increment(key, by, { initial: OPENING_BALANCE, min: 0 });
    const onSuccess = random.shuffled([add(from, -amount), add(to, amount)]);
    const send = async (halo: Halo) => (await halo.transaction({ onSuccess })).succeeded;
    return this.#call(visit, `transfer ${amount}`, [from, to], this.#transfers, { from, to, amount }, send);
  }

  #readAccounts(visit: Visit) {
    const { op, text } = visit.app;
    const accounts: Record<string, Statement["accounts"][string]> = {};
    return this.#call(visit, "read", this.#accounts, this.#statements, { accounts }, async (halo) => {
      const { results } = await halo.transaction({ onSuccess: this.#accounts.map((key) => op.getEntry(key, text)) });
      for (const [at, key] of this.#accounts.entries())
        accounts[key] = { balance: Number(results[at]?.value ?? OPENING_BALANCE), version: results[at]?.version ?? 0 };
      return true;
    });
  }

  async #call<T>(
    visit: Visit,
    name: string,
    keys: readonly string[],
    into: Recorded<T>[],
    details: T,
    send: (halo: Halo) => Promise<boolean>,
  ) {
    // A key may be locked by a transaction whose coordinator is in the shard of any other key.
    const needs = this.#lists.includes(keys[0] as string) ? this.#lists : this.#accounts;
    const kind = name === "read" ? "read" : "write";
    const spec: CallSpec = { label: `${name} ${keys}`, space: this.#space, needs, kind, expects: REFUSALS };
    // A transaction's reads are strong whatever the client's level is.
    const halo = visit.client(this.#space, { consistency: drawConsistency(visit.random) });
    const { outcome } = await visit.call(
      spec,
      () => send(halo),
      (call) => into.push({ call, details }),
    );
    this.#world.count(`transaction ${outcome}`);
  }
}

const listOf = (value = "") => value.split(" ").slice(0, -1);
