// One client of the bank. It uses the unmodified `Halo` client, and records what it was told.

import { setTimeout as pause } from "node:timers/promises";
import type { Endpoint } from "../../../cli/local/running.ts";
import { Halo, HaloError, HaloUnknownOutcomeError, json, op } from "../../../client/index.ts";
import { settled } from "../../../client/wire/errors.ts";
import type { Attempt } from "../../../verification/checkers/transactions/attempt.ts";
import type { BankHistory, Statement, Transfer } from "../../../verification/checkers/transactions/bank.ts";
import type { Dice } from "../dice.ts";
import type { Recorder } from "../recorder.ts";

/** The books of one bank. */
export interface Ledger extends BankHistory {
  readonly transfers: Transfer[];
  readonly statements: Statement[];
}

/** The mean pause between two operations. */
const THINK_MS = 30;
/** After this time, a transfer with its own idempotency key tries another edge. */
const ATTEMPT_MS = 2_000;
/** Outlasts a restart of all machines. Each unknown outcome makes the checker more lenient. */
const TIMEOUT = { deadlineMs: 60_000, retry: { attemptsMax: 20 } };
/** Problems that faults, conflicts or an empty account explain. */
const EXPECTED = /^(unavailable|overloaded|unknown-outcome|timeout|deadline|transaction-(conflict|failed|too-long))$/;

export class Teller {
  isStopped = false;
  readonly #number: number;
  readonly #edges: readonly Endpoint[];
  readonly #recorder: Recorder;
  readonly #dice: Dice;

  constructor(number: number, edges: readonly Endpoint[], recorder: Recorder, dice: Dice) {
    this.#number = number;
    this.#edges = edges;
    this.#recorder = recorder;
    this.#dice = dice;
  }

  async run(ledgers: readonly Ledger[]): Promise<void> {
    while (!this.isStopped) {
      const ledger = this.#dice.pick(ledgers);
      const draw = this.#dice.next();
      if (draw < 0.7) await this.#transfer(ledger);
      else if (draw < 0.9) await this.audit(ledger);
      else await this.readTwice(ledger);
      await pause(this.#dice.exponential(THINK_MS));
    }
  }

  /** Reads all accounts in one transaction. Returns their sum, or undefined if there was no answer. */
  async audit(ledger: Ledger): Promise<number | undefined> {
    const callMs = this.#nowMs;
    const reply = await this.#ask((halo) =>
      halo.transaction({ onSuccess: ledger.accounts.map((key) => op.getEntry(key)) }),
    );
    if (reply instanceof HaloError) return undefined;
    this.#saw(ledger, callMs, ledger.accounts, reply.results);
    return reply.results.reduce((sum, entry) => sum + entry?.value, 0);
  }

  /** Reads each account by itself, in two rounds. If no version changes in between, the checker adds them up. */
  async readTwice(ledger: Ledger): Promise<void> {
    const read = async (key: string): Promise<void> => {
      const callMs = this.#nowMs;
      const entry = await this.#ask((halo) => halo.getEntry(key));
      if (!(entry instanceof HaloError)) this.#saw(ledger, callMs, [key], [entry]);
    };
    await Promise.all(ledger.accounts.map(read));
    await Promise.all(ledger.accounts.map(read));
  }

  async #transfer(ledger: Ledger): Promise<void> {
    const [from = "", to = ""] = this.#dice.shuffled(ledger.accounts);
    const amount = this.#dice.between(1, ledger.openingBalance / 2);
    const callMs = this.#nowMs;
    const outcome = await (this.#dice.chance(0.5)
      ? this.#byFunction(from, to, amount)
      : this.#byCounters(from, to, amount));
    const returnMs = outcome === "unknown" ? Number.POSITIVE_INFINITY : this.#nowMs;
    const transfer = { client: this.#number, callMs, returnMs, outcome, from, to, amount };
    ledger.transfers.push(transfer);
    this.#recorder.writeLine(transfer);
  }

  async #byFunction(from: string, to: string, amount: number): Promise<Attempt["outcome"]> {
    const isMoved = await this.#ask((halo) =>
      halo.transaction(async (tx) => {
        const [source, target] = await tx.getMany([from, to], json);
        if (source < amount) return tx.abort(false);
        tx.set(from, source - amount);
        tx.set(to, target + amount);
        return true;
      }),
    );
    if (isMoved instanceof HaloUnknownOutcomeError) return "unknown";
    return isMoved === true ? "ok" : "fail";
  }

  /** Sends each attempt through any edge, until the outcome is known. */
  async #byCounters(from: string, to: string, amount: number): Promise<Attempt["outcome"]> {
    const onSuccess = [op.increment(from, -amount, { min: 0 }), op.increment(to, amount)];
    const idempotencyKey = crypto.randomUUID();
    let isOpen = false;
    do {
      const reply = await this.#ask((halo) =>
        halo.transaction({ onSuccess }, { idempotencyKey, deadlineMs: ATTEMPT_MS }),
      );
      if (!(reply instanceof HaloError)) return "ok";
      isOpen ||= reply instanceof HaloUnknownOutcomeError;
      if (!isOpen || reply.slug === "transaction-failed") return "fail";
      await pause(THINK_MS);
    } while (!this.isStopped);
    return "unknown";
  }

  async #ask<T>(request: (halo: Halo) => Promise<T>): Promise<T | HaloError> {
    const { url, token } = this.#dice.pick(this.#edges);
    // Each request gets a new client, because an outage uses up a client's budget of retries.
    const reply = await settled(request(new Halo({ url, token, consistency: "strong", ...TIMEOUT })));
    if (reply instanceof HaloError && !EXPECTED.test(reply.slug)) this.#recorder.recordUnexpected(reply.message);
    return reply;
  }

  #saw(ledger: Ledger, callMs: number, keys: readonly string[], entries: readonly (Seen | undefined)[]): void {
    const accounts = Object.fromEntries(
      keys.map((key, at) => [key, { balance: Number(entries[at]?.value), version: entries[at]?.version ?? 0 }]),
    );
    const statement: Statement = { client: this.#number, callMs, returnMs: this.#nowMs, outcome: "ok", accounts };
    ledger.statements.push(statement);
    this.#recorder.writeLine(statement);
  }

  get #nowMs(): number {
    return this.#recorder.nowNs() / 1e6;
  }
}

interface Seen {
  readonly value: unknown;
  readonly version: number;
}
