// Warns before all homes together reach a limit of the Workers plan.

import { type PlanUsage, planWarnings } from "../../../cli/shared/plan-usage.ts";
import { Problem } from "./dialog.tsx";
import { usePolled } from "./hooks.ts";

/** Each request calls every replica, and so counts towards the limits itself. */
const EVERY_MS = 60_000;

function PlanWarning({ usage }: { readonly usage: PlanUsage }) {
  const warnings = planWarnings(usage, usage.plan);
  if (warnings.length === 0) return null;
  return <Problem text={`Limits of the ${usage.plan} plan, at the current rate: ${warnings.join("; ")}.`} />;
}

export function PolledPlanWarning() {
  const polled = usePolled<PlanUsage>("/admin/v1/cost", EVERY_MS, { home: null });
  return polled.state === "here" ? <PlanWarning usage={polled.data} /> : null;
}
