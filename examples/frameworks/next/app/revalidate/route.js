// POST /revalidate?path=/about, ?tag=prices or ?tag=prices&stale. A real
// application checks who asks.

import { revalidatePath, revalidateTag } from "next/cache";

export function POST({ nextUrl: { searchParams: query } }) {
  if (query.has("path")) revalidatePath(query.get("path"));
  if (query.has("tag"))
    revalidateTag(query.get("tag"), query.has("stale") ? "max" : { expire: 0 });
  return new Response(null, { status: 204 });
}
