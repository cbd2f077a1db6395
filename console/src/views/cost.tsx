// What all homes cost at list prices, estimated from their own counters.

import { compact, relative, UNKNOWN } from "../format.ts";
import { hasSeveralHomes } from "../homes.ts";
import { view } from "../live.ts";
import { Bar } from "../parts/badges.tsx";
import { usePolled } from "../parts/hooks.ts";
import { Figure, Table } from "../parts/panel.tsx";
import { PolledPanel } from "../parts/polled-panel.tsx";

const EVERY_MS = 10_000;

interface CostReply {
  /** Cost since midnight UTC, and of 30 days. */
  readonly today: number;
  readonly month: number;
  readonly causes: readonly { readonly what: string; readonly share: number; readonly advice: string }[];
  readonly startedAt: number | null;
  /** The cost of one day in US dollars. */
  readonly perDay: { readonly total: number };
  readonly perMillion: number | null;
  readonly requestsPerDay: number;
  readonly lines: readonly {
    readonly what: string;
    readonly units: number;
    readonly unit: string;
    readonly usd: number;
  }[];
  readonly prices: { readonly asOf: string; readonly plan: string };
  readonly homes?: readonly { readonly home: string; readonly month: number; readonly requestsPerDay: number }[];
  readonly unanswered: readonly string[];
}

export function CostView() {
  const polled = usePolled<CostReply>("/admin/v1/cost", EVERY_MS, { home: null });
  const scope = hasSeveralHomes.value ? "of all homes, " : "";
  return (
    <PolledPanel title="Cost" note={`${scope}at list prices, excluding plan allowances`} polled={polled}>
      {({ today, month, causes, startedAt, perDay, perMillion, requestsPerDay, lines, prices, homes, unanswered }) => (
        <>
          <dl class="figures">
            <Figure name="Today so far" value={dollars(today)} />
            <Figure name="Projected per month" value={dollars(month)} />
            <Figure name="Per million requests" value={dollars(perMillion)} />
            <Figure name="Requests per day" value={compact(Math.round(requestsPerDay))} />
            <Figure name="Measured since" value={relative(startedAt, view.value?.recordedAt ?? Date.now())} />
          </dl>
          {homes !== undefined && <CostByHome homes={homes} />}
          <Table label="Cost breakdown" head={["Item", "Per day", "Unit", "US dollars", "Share"]} numeric={[1, 3]}>
            {lines.map(({ what, units, unit, usd }) => (
              <tr key={what}>
                <th scope="row">{what.replaceAll("_", " ")}</th>
                <td class="number">{units > 0 && units < 1 ? units.toPrecision(2) : compact(Math.round(units))}</td>
                <td class="quiet">{unit}</td>
                <td class="number">{dollars(usd)}</td>
                <td class="share">
                  <Bar value={usd} max={perDay.total} label={`${what}: share of the total`} />
                </td>
              </tr>
            ))}
          </Table>
          <Table label="Ways to reduce cost" head={["Largest costs", "Share", "How to reduce"]} numeric={[1]}>
            {causes.map(({ what, share, advice }) => (
              <tr key={what}>
                <th scope="row">{what.replaceAll("_", " ")}</th>
                <td class="number">{Math.round(100 * share)} %</td>
                <td>{advice}</td>
              </tr>
            ))}
          </Table>
          <p class="note">
            Prices of {prices.plan}, as of {prices.asOf}.
            {unanswered.length > 0 && ` Excludes unreachable replicas: ${unanswered.join(", ")}.`}
          </p>
        </>
      )}
    </PolledPanel>
  );
}

function CostByHome({ homes }: Required<Pick<CostReply, "homes">>) {
  return (
    <Table label="Cost by home" head={["Home", "Requests per day", "Per month"]} numeric={[1, 2]}>
      {homes.map(({ home, requestsPerDay, month }) => (
        <tr key={home}>
          <th scope="row">{home}</th>
          <td class="number">{compact(Math.round(requestsPerDay))}</td>
          <td class="number">{dollars(month)}</td>
        </tr>
      ))}
    </Table>
  );
}

function dollars(value: number | null | undefined): string {
  if (value === null || value === undefined) return UNKNOWN;
  return `$${value.toFixed(value < 0.01 ? 6 : value < 1 ? 4 : 2)}`;
}
