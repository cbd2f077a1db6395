// Pure. What docs/reference/error-codes.md says about each problem type. The texts are here, and not beside the
// statuses in common/http/problem.ts, to keep them out of the Worker's bundle. Links are relative to that page.

import type { ProblemSlug } from "../../common/http/problem.ts";

export interface Explanation {
  /** What happened. */
  readonly meaning: string;
  /** Whether the request has changed anything. Absent: it has not. */
  readonly change?: string;
  /** What the caller or the operator should do. */
  readonly action: string;
}

type Explanations = Readonly<Partial<Record<ProblemSlug, Explanation>>>;

const RESUME =
  "Possibly. The entries before the failure are stored, and the reply counts them. The rest of the file is not.";

const AVAILABILITY = {
  unavailable: {
    meaning:
      "Halo could not serve the request before its deadline (`HALO_DEADLINE_MS`). Usually the key's shard has no leader, or cannot reach a majority of its replicas. Other causes are [damaged data](../operate/runbooks/damage.md#stored-data-is-damaged), [lost storage](../operate/runbooks/damage.md#if-a-majority-is-affected), and a Directory that does not answer an administrative request. `detail` names the cause.",
    action:
      "Retry after `Retry-After`, as the client does by itself, unless the problem has `retryable: false`. If the error lasts for more than a few seconds, follow [Requests fail with 503](../operate/runbooks/requests.md#requests-fail-with-503).",
  },
  "unknown-outcome": {
    meaning:
      "A write was sent, but no confirmation came back. For example, the leader restarted while it replicated the write. The client also raises this error if a write ends with a timeout, a broken connection or a server error, which is then its `cause`.",
    change: "Possibly. The write may have been applied, and it may still be applied later.",
    action:
      "Repeat the request with the same `Idempotency-Key`, or `idempotencyKey` in the client. Halo then applies it at most once. Without that key, repeat only a write that is safe to apply twice. A read helps in one direction only. If a strong read returns a value that only this write can have stored, the write was applied, and you need not repeat it. Any other result is no proof that it has failed: it may still be applied, or another write may have replaced it. A shared counter does not show whose increment it has counted.",
  },
  overloaded: {
    meaning:
      "Halo has shed the request to protect itself. A replica gets more calls than it can serve, a [relay](../understand/architecture.md#a-crowded-shard) has more reads than the shard can serve, or the Worker's isolate has no memory left for another large body.",
    action:
      "Retry after `Retry-After`, as the client does by itself. The cluster [adds shards](../understand/autopilot.md) if that would help. If the error lasts, follow [A shard is overloaded](../operate/runbooks/requests.md#a-shard-is-overloaded).",
  },
  "purge-incomplete": {
    meaning:
      "A purge goes to every shard of every home, and at least one has not confirmed it. `shards` has the result of each shard, and `failedHomes` names the homes that are affected.",
    change: "Partly. The shards that are marked as done have purged. The others may still serve the old values.",
    action:
      "Send the purge again until it succeeds, which is safe. If one shard keeps failing, or the problem has `retryable: false`, run `npx halo-cache doctor`.",
  },
  internal: {
    meaning: "Halo's own code has thrown an unexpected error. `detail` has the id of the error.",
    change: "Possibly. The client reports a write that ends this way as [`unknown-outcome`](#unknown-outcome).",
    action:
      "[Find the id in the log](../operate/runbooks/report-a-bug.md#locate-an-error), and report a bug with that event.",
  },
} as const satisfies Explanations;

const CAPACITY = {
  "storage-full": {
    meaning:
      "The write does not fit, and Halo may not evict anything to make room. Kept data fills the shard or the namespace's quota, or the object's database, the free plan's account or the container's volume is full. The writes of end users are refused from 80% on. `detail` says which. Reads and deletes still work.",
    change: "No, for a single write. A purge or an import keeps the part that it has finished.",
    action:
      "Follow the advice in `detail`, or delete data. Once there is space, write the values that you can load again with `evictable: true`. See [Writes fail with 507](../operate/runbooks/requests.md#writes-fail-with-507).",
  },
  "plan-quota-exceeded": {
    meaning: "The Cloudflare account has used up a daily quota of the free plan, such as that for rows written.",
    change: "No, for a single write. A purge or an import keeps the part that it has finished.",
    action:
      "Wait until 00:00 UTC, or upgrade the plan. `Retry-After` has the remaining time. See [The daily quota is used up](../operate/runbooks/limits.md#the-daily-quota-is-used-up).",
  },
  "platform-limit": {
    meaning:
      "Cloudflare refuses calls, because this invocation of the Worker has used up its subrequests, or because the account has reached its spending limit for Durable Objects. `detail` says which. The client does not retry.",
    change:
      "No, for a single write. A purge, an import or an administrative change keeps the part that it has finished.",
    action:
      "Make fewer calls in one invocation, for example with `getMany` and `setMany`, or raise the [spending limit](../pricing.md#limit-your-bill).",
  },
  "table-full": {
    meaning: "The caller has reached a shard's limit of fill leases, recent purges or namespaces.",
    change: "No, for a single write. A purge keeps the part that it has finished.",
    action:
      "Retry after `Retry-After`. If the error recurs, load fewer keys at once, purge by broader tags, or [use fewer namespaces](../use/namespaces.md#many-tenants).",
  },
  "rate-limited": {
    meaning:
      "The caller's token has exceeded its own rate. This is unrelated to your application's `rateLimit` calls, which return a result and do not throw.",
    action: "Wait for `Retry-After`, or give the [token](../operate/tokens.md) a higher limit.",
  },
  "too-many-streams": {
    meaning:
      "The isolate already serves as many event streams as it allows, for this token or in total. The console and `--wait` each use one.",
    action: "Close some console tabs, or retry in five seconds. A script can poll `/admin/v1/cluster` instead.",
  },
} as const satisfies Explanations;

const ACCESS = {
  unauthorized: {
    meaning:
      "The request has no token, or its token is unknown or has expired. A signed URL gets this error if it has expired, or if it was signed for another method, key, namespace or home.",
    action:
      "Send `Authorization: Bearer <token>` with a [token](../operate/tokens.md) of this deployment. The development token in `.dev.vars` is not the deployed one.",
  },
  forbidden: {
    meaning:
      "The token is valid, but does not allow this request. It lacks the route's scope, or it is limited to other namespaces, keys or homes. `detail` says which. An upload with a signed URL gets this error for a [header that it must not have](../operate/tokens.md#sign-a-url).",
    action: "Use a [token](../operate/tokens.md) with the missing permission. `GET /v1/whoami` shows a token's scopes.",
  },
  "no-token-configured": {
    meaning: "The deployment has no token, so it refuses HTTP requests. Calls through a binding need none, and work.",
    action:
      "Run `npx halo-cache init --http`, and deploy its [secrets](../operate/deploy.md#secrets). Restart `wrangler dev` if `.dev.vars` is new.",
  },
  misconfigured: {
    meaning:
      "A [setting](../operate/settings.md) is invalid, or the Worker lacks one of Halo's Durable Object classes. Every request fails. Only a caller with full access sees the cause in `detail`. A handler without the proxy also answers this, with the cause, while `HALO_ORIGIN` is set. If `HALO_HOME` does not begin with [the main home](../operate/homes.md#the-main-home), only the requests that depend on the list fail. With a single entry, those are the requests that name it.",
    action:
      "Correct what `detail` or the event `invalid_configuration` names, and deploy. See [A setting is invalid](../operate/runbooks/configuration.md#a-setting-is-invalid).",
  },
} as const satisfies Explanations;

const STATE = {
  "not-found": {
    meaning:
      "The key does not exist, has expired or was purged, or its value was evictable and has been evicted. For a lock, it means that the lock is free. The client's reads return `undefined` and do not throw.",
    action:
      "Treat it as a miss. If you expected a value, see [Keys are missing](../operate/runbooks/requests.md#keys-are-missing).",
  },
  "precondition-failed": {
    meaning:
      "The request has a condition, such as `If-Match` or `ifVersion`, that the stored value does not meet. Usually another caller has written the key first.",
    action:
      "Read the key again, and decide with its new value. The `ETag` header, or `error.version`, has the current version.",
  },
  "not-a-number": {
    meaning:
      "The request adds to a counter, but the key holds something other than an integer, or other than a number with `float`.",
    action: "Use another key for the counter, or set this one to a number first.",
  },
  "out-of-range": {
    meaning:
      "The counter would pass a bound of the request, or leave the range of a 64-bit integer. The client's default bounds are those of a safe integer.",
    action: "Handle it as the refusal that the bound asks for, such as sold out. `detail` has the counter's value.",
  },
  "fill-refused": {
    meaning:
      "A caller has loaded a value under a fill lease, but may no longer store it. The lease has expired, or the key was written, deleted or purged during the load. This keeps a slow load from undoing a purge.",
    action:
      "Use the loaded value for this request only, as `getOrSet` does. If it happens often, ask for a longer fill lease with `leaseMs`.",
  },
  "write-overtaken": {
    meaning:
      "A later write of the same key in this batch has already run, now or in an earlier request with its idempotency key. This write was not applied, because the two would have changed places.",
    action: "Do not repeat this write by itself. If the key still needs it, read the key, and send a new batch.",
  },
  "lock-held": {
    meaning: "Another caller holds the lock, and its lease has not expired.",
    action: "Try again later, or let the client wait with `waitMs`. A lock whose holder has died ends with its lease.",
  },
  "lock-lost": {
    meaning: "The caller's lease on the lock has ended, so another caller may hold the lock now.",
    action:
      "Stop the work that the lock protects, and acquire the lock again. Pass the fencing token to the resource that you protect, so that it can refuse a former holder.",
  },
  "transaction-failed": {
    meaning:
      "One operation of a transaction has failed, so none was applied. `at` is the position of that operation, counted from 0. A comparison that is false is no error: it selects the other branch.",
    action: "Look up the operation's own problem on this page. It is in `result.problem`, or `error.problem`.",
  },
  "idempotency-conflict": {
    meaning: "The idempotency key was used for a different request in the last 24 hours.",
    change: "No. The first request with this key keeps its result.",
    action: "Create a new key for each operation, and reuse it only to retry exactly that request.",
  },
} as const satisfies Explanations;

const REQUEST = {
  "malformed-key": {
    meaning: "The key is empty or is not well-formed Unicode, or its path is not percent-encoded UTF-8.",
    action: "Check for an empty variable in the key. Over HTTP, encode the key with `encodeURIComponent`.",
  },
  "key-too-long": {
    meaning: "The key has more than 1,024 bytes of UTF-8.",
    action: "Replace its long part, such as a URL or a query, with a SHA-256 hash.",
  },
  "unexpected-query": {
    meaning: "The URL of a key has a query string, but the options of a key are headers.",
    action: "Send a lifetime as `Cache-Control: max-age=60`. Write `?` in a key as `%3F`.",
  },
  "unknown-header": {
    meaning: "The request has a `Halo-*` header that this release does not know.",
    action: "Correct or remove the header in `detail`. If a newer client has sent it, upgrade the cluster.",
  },
  "malformed-namespace": {
    meaning:
      "The namespace has an invalid name, or differs from the one in a signed URL. The client also refuses a namespace that is `undefined`, and `namespace()` on a client that already has one. An adapter refuses a `clear()` that would empty the default namespace.",
    action:
      "Use 1 to 64 lower-case letters, digits, dots, underscores or hyphens. Begin and end with a letter or a digit. For the default namespace, leave the option out. For `clear()`, give the adapter a namespace or a prefix of its own.",
  },
  "malformed-home": {
    meaning: "`Halo-Home` has an invalid value, or comes with a signed URL, which names its own home.",
    action: "Send the name of a home, `main`, `nearest`, or `nearest=<latitude>,<longitude>`.",
  },
  "unknown-home": {
    meaning: "The request selects a home that the deployed `HALO_HOME` does not list.",
    action: "Select one of the homes in `detail`, or [add the home](../operate/homes.md) and deploy.",
  },
  "malformed-ttl": {
    meaning:
      "A lifetime is out of range, or its options contradict each other. For example, a stale window needs a TTL, and a sliding TTL cannot have a fixed one too.",
    action:
      "Correct the option in `detail`. The client takes milliseconds, while `Cache-Control` and `Halo-Sliding-TTL` take seconds. The maximum is ten years.",
  },
  "malformed-tags": {
    meaning: "The value has too many tags, or a tag is invalid.",
    action:
      "Use at most 64 tags, each of 1 to 128 characters other than control characters. Percent-encoded, they may have 8 KiB together. Hash longer text. In a header, send UTF-8 or a valid RFC 9651 display string.",
  },
  "malformed-metadata": {
    meaning:
      "The metadata is longer than 4,096 characters as a header, or has characters that a header cannot carry. A `Halo-Evictable` other than `true` or `false` gives the same error.",
    action:
      "Move long metadata into the value. Over HTTP, send text other than visible ASCII as an RFC 9651 display string.",
  },
  "malformed-fill": {
    meaning:
      "A header for stampede protection is invalid. These headers let one caller load a missing value while the others wait. `getOrSet` sends them for `leaseMs`, `waitMs` and `earlyRefresh`.",
    action:
      'Keep `leaseMs` (`Halo-Fill: lease=<ms>`) within 1 to 60,000 ms, `Halo-Fill-Wait` within 0 to 30,000 ms, and `earlyRefresh` (`Halo-Fill-Early`) within 0 to 100. Give `Halo-Fill-Nested` a whole number of milliseconds. Send `Halo-Fill-Token` exactly as the reply had it. A fill is always evictable, so send neither `Halo-Evictable: false` nor `"evictable": false` with its token.',
  },
  "malformed-condition": {
    meaning:
      "A condition cannot be read, such as a version without quotation marks in `If-Match`, an undefined `ifVersion` or `ifValue`, or `ifExists: false`. An invalid `Halo-Return` or `Halo-Lock-Token` gives the same error.",
    action: 'Correct the header or field in `detail`. Send a version as `ETag` had it, such as `If-Match: "42"`.',
  },
  "malformed-consistency": {
    meaning: "The request names an unknown [consistency level](../use/consistency.md).",
    action: "Send `strong`, `bounded=<ms>` or `eventual` in `Halo-Consistency`.",
  },
  "malformed-balance": {
    meaning: "`Halo-Balance` names an unknown load-balancing policy.",
    action: "Send `nearest`, `round-robin`, `weighted-round-robin` or `p2c`, or omit the header.",
  },
  "malformed-idempotency-key": {
    meaning: "The idempotency key is empty or too long, or has characters other than visible ASCII.",
    action: "Use `crypto.randomUUID()`, or an id of the operation such as an order number.",
  },
  "malformed-content-type": {
    meaning: "The value's `Content-Type` is not a media type, or has more than 255 characters.",
    action: "Send a type and a subtype, such as `application/json`, or omit the header.",
  },
  "malformed-body": {
    meaning: "The body is not a JSON object in UTF-8, or a field is missing, unknown or out of range.",
    action: "Correct the field in `detail`. `GET /openapi.json` has the schema of each body.",
  },
  "malformed-query": {
    meaning: "A query parameter is unknown, repeated or out of range, or a signed URL was altered.",
    action: "Correct the parameter in `detail`. Add no parameters to a signed URL.",
  },
  "malformed-cursor": {
    meaning: "The cursor was altered, or belongs to a listing with another prefix, range, namespace or home.",
    action: "Send the last page's cursor unchanged, with the same parameters. Or start again without a cursor.",
  },
  "value-too-large": {
    meaning:
      "The value exceeds a limit. That is 16 MiB, or 25 MiB in a KV namespace, but 1 MiB in a batch, a transaction or an append. A namespace's `maxValueBytes` can lower it.",
    action: "Write a large value with a request of its own. Store larger files in R2, and cache their keys.",
  },
  "body-too-large": {
    meaning:
      "A JSON body exceeds 8 MiB for a batch, purge or transaction, or 64 KiB for another route. A transaction also may not have more than 1 MiB of values.",
    action: "Divide the request into smaller ones.",
  },
  "duplicate-key": {
    meaning: "A transaction compares one key twice, or changes one key twice in the same branch.",
    action: "Combine the comparisons or the changes of the key in `detail` into one.",
  },
  "too-many-operations": {
    meaning: "A transaction has more than 128 different keys, or more than 128 items in one list.",
    action: "Divide the transaction. Use a batch if the operations need not be atomic.",
  },
  "range-not-satisfiable": {
    meaning: "The requested byte range starts after the end of the value.",
    action: "Request a range within the value. `Content-Range` has its size.",
  },
  "partial-put": {
    meaning: "A PUT has `Content-Range`, but Halo cannot replace a part of a value.",
    action: "Send the whole value, or add to its end with `POST /v1/append/{key}`.",
  },
  "unsupported-encoding": {
    meaning: "A PUT has `Content-Encoding`. Halo does not store that header, so readers could not decode the value.",
    action: "Send the value uncompressed, or store the compressed bytes with a type such as `application/gzip`.",
  },
  "incomplete-body": {
    meaning: "The connection ended before the whole body had arrived, or `Content-Length` is wrong.",
    action: "Send the request again. If you set `Content-Length` yourself, count bytes and not characters.",
  },
  "request-timeout": {
    meaning: "The body arrived too slowly. Halo waits 30 seconds for each 64 KiB, or 3 seconds when memory is short.",
    action: "Send the request again. Read a slow source completely before you start the upload.",
  },
  "unknown-path": {
    meaning: "Halo has no route with this path. A reverse proxy also refuses to pass a token of Halo to its origin.",
    action:
      "Compare the path with `GET /openapi.json`. If Halo is mounted on a path, the URL must contain its `basePath`.",
  },
  "method-not-allowed": {
    meaning: "The path exists, but not with this method.",
    action: "Use one of the methods in the `Allow` header.",
  },
  "refused-by-replica": {
    meaning: "The Worker has accepted the request, but the replica's own validation has refused it.",
    action: "Correct what `detail` names. If the request is within the documented limits, report a bug.",
  },
} as const satisfies Explanations;

const ADMINISTRATION = {
  "epoch-conflict": {
    meaning:
      "The topology has changed since you read it. Another operator, the autopilot or a health check has published a change first.",
    action: "Run `npx halo-cache status --verbose`, and repeat your change if it is still needed.",
  },
  "moves-pending": {
    meaning: "The slots of an earlier resize are still moving, and only one resize runs at a time.",
    action:
      "Wait for it to end. If it does not, see [Slot moves do not end](../operate/runbooks/shards.md#slot-moves-do-not-end).",
  },
  "nothing-to-change": {
    meaning:
      "The cluster is already as requested. For `repair`, it means that the shard has an intact replica, which restores the others by itself.",
    action: "Nothing. A script can treat this as success.",
  },
  "invalid-change": {
    meaning: "The topology change is not allowed, such as a number of shards outside `HALO_SHARDS`.",
    action: "Correct what `detail` names. To resize beyond `HALO_SHARDS`, edit that setting and deploy first.",
  },
  "unknown-shard": {
    meaning: "The cluster has no shard with this number. The autopilot may have removed it.",
    action: "Look up the shards with `npx halo-cache status --verbose`. Their numbers start at 0 in each home.",
  },
  "unknown-replica": {
    meaning: "The shard has no such replica.",
    action: "Look up its number in the column `REPLICA` of `npx halo-cache status --verbose`.",
  },
  "unknown-region": {
    meaning: "The request names a region that this cluster cannot use, such as one outside `HALO_JURISDICTION`.",
    action: "Choose one of the regions in `detail`.",
  },
  "repair-refused": {
    meaning: "`repair` could not rebuild the shard, usually because it would lose data that you have not given up.",
    action:
      "Read in `detail` what would be lost. Then [decide whether to accept the loss](../operate/runbooks/damage.md#repair-a-shard).",
  },
  "malformed-import": {
    meaning: "The file is not an export of Halo, or it was cut off or edited. `detail` names the line or the entry.",
    change: RESUME,
    action: "Import an intact copy of the file. Repeating an [import](../operate/restore.md) is safe.",
  },
  "unsupported-import": {
    meaning: "The file has a version of the export format that this release cannot read.",
    change: RESUME,
    action: "Deploy the release that wrote the file, or a later one, and import again.",
  },
  "import-incomplete": {
    meaning: "A shard was unavailable or overloaded during an import. `detail` begins with that problem.",
    change: RESUME,
    action:
      "Run the [import](../operate/restore.md) again, which is safe. Over HTTP, `resume` in the reply says where to continue.",
  },
} as const satisfies Explanations;

/** The explanations, by the heading under which the page lists them. */
export const PROBLEM_SECTIONS = {
  "The cluster cannot answer": AVAILABILITY,
  "A limit is reached": CAPACITY,
  "Access and configuration": ACCESS,
  "The stored data does not allow the request": STATE,
  "The request is invalid": REQUEST,
  Administration: ADMINISTRATION,
} as const;

/** A problem type without an explanation is a type error here. */
export const EXPLANATIONS: Readonly<Record<ProblemSlug, Explanation>> = {
  ...AVAILABILITY,
  ...CAPACITY,
  ...ACCESS,
  ...STATE,
  ...REQUEST,
  ...ADMINISTRATION,
};
