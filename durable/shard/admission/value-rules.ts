// Applies a namespace's rules for values to a write: its largest value, and its default lifetime. Platform-free.

import { type Namespaces, ruleOf, valueNamespaceOf } from "../../../settings/namespace-settings.ts";
import type { KeyMutation } from "../../store/command.ts";
import type { Growth } from "../../store/commands/command.ts";
import { commandOf } from "../../store/commands/table.ts";
import { operationGrowths } from "../../store/commands/transaction.ts";
import { visibleAt } from "../../store/model/lifetime.ts";
import type { Store } from "../../store/store.ts";
import { withLifetimes } from "../../wire/default-lifetimes.ts";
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

  /** Applies this shard's default lifetimes, for a sender that has not decided them (`hasLifetimes`). */
  withDefaults<M extends KeyMutation>(mutation: M): M {
    return withLifetimes(mutation, this.#namespaces);
  }

  #sizeRefusal(growths: readonly Growth[]): Refusal | undefined {
    const sizes = new Map<string, number>();
    for (const { slot, key, valueBytes: written, isAppended } of growths) {
      const namespace = valueNamespaceOf(key) ?? "";
      const max = ruleOf(this.#namespaces, namespace)?.maxValueBytes;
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
}
