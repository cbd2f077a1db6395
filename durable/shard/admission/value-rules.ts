// Applies a namespace's rules for values to a write: its largest value, and its default lifetime. Platform-free.

import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { type Namespaces, valueNamespaceOf, withDefaultLifetime } from "../../../settings/namespace-settings.ts";
import type { KeyMutation, TransactionOperation } from "../../store/command.ts";
import type { Growth } from "../../store/commands/command.ts";
import { isOperation } from "../../store/commands/registry.ts";
import { commandOf } from "../../store/commands/table.ts";
import { operationGrowths } from "../../store/commands/transaction.ts";
import { visibleAt } from "../../store/model/lifetime.ts";
import type { Store } from "../../store/store.ts";
import type { Refusal } from "../../wire/protocol.ts";
import type { Ports } from "../host/replica-options.ts";

type ValueRulesDeps = Ports<"timers"> & { readonly store: Store };

export class ValueRules {
  readonly #deps: ValueRulesDeps;
  readonly #namespaces: Namespaces;

  constructor(deps: ValueRulesDeps, namespaces: Namespaces) {
    this.#deps = deps;
    this.#namespaces = namespaces;
  }

  /** Refuses a value that is too large for its namespace. */
  refusal(mutation: KeyMutation): Refusal | undefined {
    if (mutation.kind !== "transaction") return this.#sizeRefusal(commandOf(mutation).growthsOf(mutation));
    const { onSuccess, onFailure } = mutation;
    // Only one branch of a transaction is applied, so the appends of both branches do not add up.
    return (
      this.#sizeRefusal(onSuccess.flatMap(operationGrowths)) ?? this.#sizeRefusal(onFailure.flatMap(operationGrowths))
    );
  }

  withDefaults<M extends KeyMutation>(mutation: M): M {
    if (mutation.kind !== "transaction") return this.#withLifetime(mutation);
    const { onSuccess, onFailure } = mutation;
    const withLifetime = (operation: TransactionOperation) => this.#withLifetime(operation);
    return { ...mutation, onSuccess: onSuccess.map(withLifetime), onFailure: onFailure.map(withLifetime) };
  }

  #sizeRefusal(growths: readonly Growth[]): Refusal | undefined {
    const sizes = new Map<string, number>();
    for (const { slot, key, valueBytes: written, isAppended } of growths) {
      const namespace = valueNamespaceOf(key) ?? "";
      const max = this.#namespaces.get(namespace)?.maxValueBytes;
      if (max === undefined) continue;
      const present = isAppended === true ? (sizes.get(key) ?? this.#valueBytes(slot, key)) : 0;
      const valueBytes = present + written;
      sizes.set(key, valueBytes);
      if (valueBytes <= max) continue;
      const reason = `the value has ${valueBytes} bytes; expected at most ${max}, the limit of its namespace "${namespace}"`;
      return { status: "invalid", reason, code: "value_too_large" };
    }
    return undefined;
  }

  /** Size of the value that an append would extend. */
  #valueBytes(slot: number, key: string): number {
    const { ports, store } = this.#deps;
    const clockMs = Math.max(ports.timers.now(), store.clockMs);
    return visibleAt(store.read(slot, key, clockMs), clockMs)?.value.byteLength ?? 0;
  }

  #withLifetime<T extends KeyMutation | TransactionOperation>(written: T): T {
    const settings = this.#namespaces.get(valueNamespaceOf(written.key) ?? "");
    if (settings?.ttlMs === undefined || !isOperation(written)) return written;
    // Only operations that add bytes can create an entry, which then needs the default lifetime. Other operations keep
    // the entry's lifetime, or set the one that the client gave.
    const mayCreate = operationGrowths(written).length > 0;
    return mayCreate ? withDefaultLifetime(written as T & Lifetime, settings) : written;
  }
}
