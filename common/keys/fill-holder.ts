// Pure. The holder of a fill lease is the Idempotency-Key of its request. A caller that adopts an abandoned lease
// appends a number to that key, as in `4f1c;adoption=1`, and the leader replaces the lease with a new one.
//
// Only a higher number replaces a lease. Otherwise an abandoned request that arrives after its adopter's request would
// take the lease back.

const ADOPTED = /^(.+);adoption=(\d{1,9})$/;

function partsOf(holder: string): readonly [id: string, adoptions: number] {
  const [, id = holder, adoptions = 0] = ADOPTED.exec(holder) ?? [];
  return [id, Number(adoptions)];
}

/** Returns the holder that adopts the lease of `abandoned`. */
export function adopterOf(abandoned: string): string {
  const [id, adoptions] = partsOf(abandoned);
  return `${id};adoption=${adoptions + 1}`;
}

/** Whether `holder` replaces a lease of `other`. */
export function adopts(holder: string, other: string): boolean {
  const [id, adoptions] = partsOf(holder);
  const [otherId, otherAdoptions] = partsOf(other);
  return id === otherId && adoptions > otherAdoptions;
}
