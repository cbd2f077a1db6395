// The parts of the page that appear only with several homes.

import { linkedHome } from "../api.ts";
import { type HomeRow, hasSeveralHomes, homes, selected, troubles } from "../homes.ts";
import { current, linkTo } from "../router.ts";

/** Returns the link to the current view in a home. A link to the main home names no home. */
function linkToHome({ home, isMain }: HomeRow): string {
  return linkTo(current.value, isMain ? null : home);
}

function labelOf({ home, region, isMain }: HomeRow): string {
  const remarks = [
    isMain && "main",
    region !== home && `runs in ${region}`,
    troubles.value.has(home) && "unhealthy",
  ].filter((remark) => remark !== false);
  return remarks.length === 0 ? home : `${home} (${remarks.join(", ")})`;
}

export function HomeSelector() {
  if (!hasSeveralHomes.value) return null;
  const choose = (name: string) => {
    const row = homes.value.find(({ home }) => home === name);
    if (row !== undefined) location.hash = linkToHome(row);
  };
  return (
    <label class="home-selector">
      Home
      <select value={selected.value?.home ?? ""} onChange={(event) => choose(event.currentTarget.value)}>
        {selected.value === undefined && <option value="">{linkedHome.value} (unknown)</option>}
        {homes.value.map((row) => (
          <option key={row.home} value={row.home}>
            {labelOf(row)}
          </option>
        ))}
      </select>
    </label>
  );
}

export function UnhealthyHomes() {
  return (
    <>
      {homes.value
        .filter(({ home }) => troubles.value.has(home))
        .map((row) => (
          <p key={row.home} class="problem" role="alert">
            Home <a href={linkToHome(row)}>{row.home}</a> is unhealthy: {troubles.value.get(row.home)}.
          </p>
        ))}
    </>
  );
}

/** Warns that a purge covers all homes. The warning also appears while the homes are not known yet. */
export function PurgeReach() {
  return homes.value.length !== 1 ? (
    <p>
      <strong>This purge covers all homes,</strong> not only the selected one.
    </p>
  ) : null;
}
