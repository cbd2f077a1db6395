// Where requests come from and how long they take, whether another home would be better, and the read replicas.

import type { RegionsView } from "../../../../worker/admin/admin-schemas.ts";
import { count, duration, milliseconds, plural, relative, share, UNKNOWN } from "../format.ts";
import { usePolled } from "./hooks.ts";
import { Empty, Table } from "./panel.tsx";
import { PolledPanel } from "./polled-panel.tsx";

/** Each reading asks every object that can be a read replica, and the answer changes slowly. */
const EVERY_MS = 60_000;

export function Regions() {
  const polled = usePolled<RegionsView>("/admin/v1/regions", EVERY_MS);
  const data = polled.state === "here" ? polled.data : undefined;
  const note = data?.sinceMs == null ? undefined : `calls of the last ${duration(data.atMs - data.sinceMs)}`;
  return (
    <PolledPanel title="Regions" note={note} polled={polled}>
      {(view) => (
        <>
          <Home {...view} />
          <Origins {...view} />
          <ReadReplicas {...view} />
        </>
      )}
    </PolledPanel>
  );
}

function Home({ home, homes }: RegionsView) {
  if (homes === null)
    return <p class="note">The home is {home}. Too few calls have said where they come from to compare it.</p>;
  const { current, better, movingUsd } = homes;
  if (better === null)
    return (
      <p class="note">
        The home is {home}: calls take {milliseconds(current.ms)} on average, and no other region would be clearly
        better.
      </p>
    );
  return (
    <p class="note">
      The home is {home}: calls take {milliseconds(current.ms)} on average. In {better.region} they would take about{" "}
      {milliseconds(better.ms)}, and read replicas would cost up to {dollars(better.usdPerDay)} a day instead of{" "}
      {dollars(current.usdPerDay)}. <code>npx halo-cache home move {better.region}</code> costs {dollars(movingUsd)}{" "}
      once.
    </p>
  );
}

function Origins({ origins }: RegionsView) {
  if (origins.length === 0) return <Empty>No calls were counted yet.</Empty>;
  const callsOf = ({ strongReads, weakReads, writes }: RegionsView["origins"][number]) =>
    strongReads.calls + weakReads.calls + writes.calls;
  const total = origins.reduce((sum, origin) => sum + callsOf(origin), 0);
  return (
    <Table
      label="Where calls come from"
      head={["From", "Share", "Strong reads", "Other reads", "Writes"]}
      numeric={[1, 2, 3, 4]}
    >
      {origins.map((origin) => (
        <tr key={origin.region}>
          <th scope="row">{origin.region}</th>
          <td class="number">{share(callsOf(origin), total)}</td>
          {[origin.strongReads, origin.weakReads, origin.writes].map(({ calls, ms }, at) => (
            <td key={at} class="number">
              {calls === 0 ? UNKNOWN : count(calls)} {ms !== null && <span class="quiet">{milliseconds(ms)}</span>}
            </td>
          ))}
        </tr>
      ))}
    </Table>
  );
}

function ReadReplicas({ atMs, readReplicas }: RegionsView) {
  if (readReplicas.length === 0) return <Empty>No region has a read replica.</Empty>;
  return (
    <Table label="Read replicas" head={["Read replicas in", "Of", "Last read", "Behind", "A day"]} numeric={[4]}>
      {readReplicas.map(({ region, shards, readMs, lag, usdPerDay }) => (
        <tr key={region}>
          <th scope="row">{region}</th>
          <td>{plural(shards, "shard")}</td>
          <td>{relative(Math.min(readMs, atMs), atMs)}</td>
          <td>{lag === null ? "asleep" : plural(lag, "entry", "entries")}</td>
          <td class="number">{usdPerDay === null ? UNKNOWN : dollars(usdPerDay)}</td>
        </tr>
      ))}
    </Table>
  );
}

function dollars(usd: number): string {
  return `$${usd.toFixed(usd > 0 && usd < 0.01 ? 4 : 2)}`;
}
