// Every route for clients, with its handler and its documentation. The app registers these routes and /openapi.json
// describes them, so no route lacks documentation. This file is loaded with the first request of a client that is not
// for a key, because evaluating the schemas is most of what a cold start would cost.

import { OBSERVING, SCOPES } from "../../settings/principal.ts";
import { handleStatus } from "../admin/routes/status.ts";
import type { Route } from "../router/route.ts";
import { CONDITIONS, LIFETIME, MANY, NAMESPACE, PROVENANCE, WRITE } from "../router/route-headers.ts";
import {
  BODY_PROBLEMS,
  BOOKMARK_PROBLEMS,
  CHANGE_PROBLEMS,
  KEY_PROBLEMS,
  LOCK_PROBLEMS,
  MANY_PROBLEMS,
  SHARD_PROBLEMS,
  UPLOAD_PROBLEMS,
  WRITE_PROBLEMS,
} from "../router/route-problems.ts";
import { APPEND_PATH, handleAppend } from "./append.ts";
import { handleBatch } from "./batch.ts";
import { COUNTERS_PATH, handleCounter } from "./counters.ts";
import { KEY_ROUTE } from "./kv/key-route.ts";
import { FILLS_PATH, handleFillRelease } from "./kv/kv-fill.ts";
import { handleLimit, LIMITS_PATH } from "./limits.ts";
import { handleLockAcquire, handleLockRead, handleLockRelease, handleLockRenew, LOCKS_PATH } from "./locks.ts";
import { handlePurge } from "./purge.ts";
import { handleCount, handleScan } from "./scan.ts";
import {
  batchReplySchema,
  batchSchema,
  counterReplySchema,
  counterSchema,
  countQuerySchema,
  countReplySchema,
  limitReplySchema,
  limitSchema,
  lockRenewalSchema,
  lockReplySchema,
  lockSchema,
  purgeReplySchema,
  purgeSchema,
  scanQuerySchema,
  scanReplySchema,
  statusReplySchema,
  transactionReplySchema,
  transactionSchema,
  whoAmISchema,
} from "./schemas/schemas.ts";
import { handleTouch, TOUCH_PATH } from "./touch.ts";
import { handleTransaction } from "./transactions.ts";
import { UNSTORAGE_ROUTE } from "./unstorage.ts";
import { handleWhoAmI, WHOAMI_PATH } from "./whoami.ts";

export const CLIENT_ROUTES: readonly Route[] = [
  KEY_ROUTE,
  {
    path: TOUCH_PATH,
    parameter: "key",
    methods: {
      POST: {
        handle: handleTouch,
        id: "touchValue",
        summary: "Changes the lifetime of a value; without lifetime headers, it never expires",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE, ...CONDITIONS, ...LIFETIME],
        replies: { 204: { description: "The value has the new lifetime", headers: PROVENANCE } },
        problems: [...WRITE_PROBLEMS, "malformed-ttl", "not-found"],
      },
    },
  },
  {
    path: FILLS_PATH,
    parameter: "key",
    methods: {
      DELETE: {
        handle: handleFillRelease,
        id: "releaseFill",
        summary: "Gives back the right to load a value, so that the next caller gets it at once",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE, "Halo-Fill-Token"],
        replies: {
          204: {
            description: "The right is free; Halo-Existed says whether it was held",
            headers: [...PROVENANCE, "Halo-Existed"],
          },
        },
        problems: [...LOCK_PROBLEMS, "malformed-fill"],
      },
    },
  },
  {
    path: COUNTERS_PATH,
    parameter: "key",
    methods: {
      POST: {
        handle: handleCounter,
        id: "increment",
        summary: "Adds to a stored number; integers are exact to 64 bits",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE, ...CONDITIONS, ...LIFETIME],
        body: { schema: counterSchema, isOptional: true },
        replies: { 200: { description: "The number after it", body: counterReplySchema, headers: PROVENANCE } },
        problems: [...WRITE_PROBLEMS, ...BODY_PROBLEMS, "malformed-ttl", "not-a-number", "out-of-range"],
      },
    },
  },
  {
    path: APPEND_PATH,
    parameter: "key",
    methods: {
      POST: {
        handle: handleAppend,
        id: "appendValue",
        summary: "Adds bytes at the end of a value of up to 1 MiB",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE, ...CONDITIONS, ...LIFETIME],
        body: { schema: "bytes" },
        replies: {
          201: { description: "Created", headers: PROVENANCE },
          204: { description: "Appended", headers: PROVENANCE },
        },
        problems: [
          ...WRITE_PROBLEMS,
          "malformed-ttl",
          "malformed-content-type",
          "unsupported-encoding",
          "partial-put",
          ...UPLOAD_PROBLEMS,
          "value-too-large",
        ],
      },
    },
  },
  {
    path: "/v1/batch",
    methods: {
      POST: {
        handle: handleBatch,
        id: "batch",
        summary: "Up to 1,000 operations, each with a result of its own",
        scope: ["read", "write"],
        headers: [...NAMESPACE, ...MANY],
        body: { schema: batchSchema },
        replies: { 200: { description: "A result for each, in order", body: batchReplySchema } },
        problems: [
          ...MANY_PROBLEMS,
          ...BOOKMARK_PROBLEMS,
          ...BODY_PROBLEMS,
          "malformed-consistency",
          "malformed-balance",
        ],
      },
    },
  },
  {
    path: "/v1/scan",
    methods: {
      GET: {
        handle: handleScan,
        id: "scan",
        summary: "A page of the keys that start with a prefix",
        scope: "read",
        query: scanQuerySchema,
        headers: [...NAMESPACE, ...MANY],
        replies: { 200: { description: "The page; without a cursor the last one", body: scanReplySchema } },
        problems: [
          ...MANY_PROBLEMS,
          ...BOOKMARK_PROBLEMS,
          "malformed-consistency",
          "malformed-balance",
          "malformed-cursor",
        ],
      },
    },
  },
  {
    path: "/v1/count",
    methods: {
      GET: {
        handle: handleCount,
        id: "count",
        summary: "How many keys start with a prefix",
        scope: "read",
        query: countQuerySchema,
        headers: [...NAMESPACE, ...MANY],
        replies: { 200: { description: "The number", body: countReplySchema } },
        problems: [...MANY_PROBLEMS, ...BOOKMARK_PROBLEMS, "malformed-consistency", "malformed-balance"],
      },
    },
  },
  {
    path: "/v1/purge",
    methods: {
      POST: {
        handle: handlePurge,
        id: "purge",
        summary: "Removes values by key, tag, prefix or namespace; `soft` makes them stale",
        scope: "purge",
        auditAction: () => "purge",
        headers: [...NAMESPACE, "Idempotency-Key"],
        body: { schema: purgeSchema },
        replies: { 200: { description: "Every shard has done it", body: purgeReplySchema } },
        problems: [
          "malformed-namespace",
          "malformed-query",
          "malformed-idempotency-key",
          ...BODY_PROBLEMS,
          "purge-incomplete",
          "table-full",
        ],
      },
    },
  },
  {
    path: LOCKS_PATH,
    parameter: "name",
    methods: {
      POST: {
        handle: handleLockAcquire,
        id: "acquireLock",
        summary: "Takes a lock; its token grows with every holder",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE],
        body: { schema: lockSchema },
        replies: { 201: { description: "It is held", body: lockReplySchema, headers: PROVENANCE } },
        problems: [...LOCK_PROBLEMS, ...BODY_PROBLEMS, "lock-held"],
      },
      PUT: {
        handle: handleLockRenew,
        id: "renewLock",
        summary: "Holds a lock for longer",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE],
        body: { schema: lockRenewalSchema },
        replies: { 200: { description: "It is held for longer", body: lockReplySchema, headers: PROVENANCE } },
        problems: [...LOCK_PROBLEMS, ...BODY_PROBLEMS, "lock-lost"],
      },
      DELETE: {
        handle: handleLockRelease,
        id: "releaseLock",
        summary: "Releases a lock",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE, "Halo-Lock-Token"],
        replies: { 204: { description: "It is free", headers: PROVENANCE } },
        problems: [...LOCK_PROBLEMS, "malformed-condition", "lock-lost"],
      },
      GET: {
        handle: handleLockRead,
        id: "readLock",
        summary: "Who holds a lock",
        scope: "read",
        headers: NAMESPACE,
        replies: { 200: { description: "It is held", body: lockReplySchema } },
        problems: [...KEY_PROBLEMS, ...SHARD_PROBLEMS, "not-found"],
      },
    },
  },
  {
    path: LIMITS_PATH,
    parameter: "name",
    methods: {
      POST: {
        handle: handleLimit,
        id: "takeFromLimit",
        summary: "Takes a cost out of a budget per window, if enough is left",
        scope: "write",
        headers: [...NAMESPACE, ...WRITE],
        body: { schema: limitSchema },
        replies: {
          200: {
            description: "Whether enough was left",
            body: limitReplySchema,
            headers: [...PROVENANCE, "Retry-After"],
          },
        },
        problems: [...LOCK_PROBLEMS, ...BODY_PROBLEMS],
      },
    },
  },
  {
    path: "/v1/transactions",
    methods: {
      POST: {
        handle: handleTransaction,
        id: "transaction",
        summary: "Compares entries, then applies one of two lists of operations, all or none",
        scope: ["read", "write"],
        headers: [...NAMESPACE, ...WRITE],
        body: { schema: transactionSchema },
        replies: { 200: { description: "Done", body: transactionReplySchema, headers: PROVENANCE } },
        problems: [
          "malformed-namespace",
          "malformed-query",
          "malformed-condition",
          "value-too-large",
          "duplicate-key",
          "too-many-operations",
          "too-many-shards",
          "transaction-failed",
          ...CHANGE_PROBLEMS,
          ...BODY_PROBLEMS,
        ],
      },
    },
  },
  UNSTORAGE_ROUTE,
  {
    path: "/v1/status",
    methods: {
      GET: {
        handle: handleStatus,
        id: "status",
        summary: "What every replica says of itself",
        scope: ["read", ...OBSERVING],
        headers: [],
        replies: { 200: { description: "The cluster", body: statusReplySchema } },
        problems: ["malformed-query"],
      },
      HEAD: {
        handle: handleStatus,
        id: "headStatus",
        summary: "Whether the status can be read",
        scope: ["read", ...OBSERVING],
        headers: [],
        replies: { 200: { description: "It can" } },
        problems: ["malformed-query"],
      },
    },
  },
  {
    path: WHOAMI_PATH,
    methods: {
      GET: {
        handle: handleWhoAmI,
        id: "whoAmI",
        summary: "Who the request comes from, and what its token may do",
        scope: SCOPES,
        headers: [],
        replies: { 200: { description: "The token's id, kind and scopes", body: whoAmISchema } },
        problems: ["malformed-query"],
      },
    },
  },
];
