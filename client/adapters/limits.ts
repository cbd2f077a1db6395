// The limits that adapters share with their tests. They have a file of their own, because every export of an adapter's
// file is public.

/** How long a query of Drizzle is assumed to have run if its start is not known. */
export const ASSUMED_QUERY_MS = 60_000;
/** The longest query whose result is stored. Markers last for this time beyond `mutationMs`. */
export const QUERY_MS_MAX = 600_000;

/** Maximum number of callers whose refused requests one `HaloStore` remembers. It forgets the longest idle ones. */
export const REFUSED_CALLERS_MAX = 10_000;
