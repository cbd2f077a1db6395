// The IPC messages between a runtime process and its parent.

import type { RuntimePlan } from "./runtime-plan.ts";

export type ToRuntime =
  | {
      readonly kind: "start";
      readonly plan: RuntimePlan;
      /** Temporary directory of the whole cluster. The child removes it if the parent has died. */
      readonly runDir: string;
    }
  | { readonly kind: "stop" };

export type FromRuntime =
  | { readonly kind: "workerd"; readonly pid: number }
  | { readonly kind: "ready"; readonly url: string }
  | { readonly kind: "failed"; readonly reason: string };
