// Baseline: a Worker that returns a constant with the headers of a value from NearCache, copied as cheaply as the runtime
// allows. It ignores the request. So it shows what the headers of request and reply cost by themselves.

import { CONSTANT_TEXT } from "../data-set.ts";

const TEMPLATE = new Response(null, {
  headers: {
    Age: "0",
    "Cache-Control": "no-cache",
    "Content-Type": "text/plain;charset=UTF-8",
    ETag: '"12345"',
    "Halo-Consistency": "eventual",
    "Halo-Served-By": "shard=0, replica=1, role=follower, term=1, index=12345, nearCache=250",
    "Server-Timing": "nearCache;dur=0",
    Vary: "Authorization, Halo-Namespace",
    "X-Content-Type-Options": "nosniff",
  },
});

export default {
  fetch(): Response {
    return new Response(CONSTANT_TEXT, TEMPLATE);
  },
} satisfies ExportedHandler;
