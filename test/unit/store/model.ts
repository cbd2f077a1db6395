// The state machine in its simplest form: maps and lists, without layers, checkpoints or a cache. Every read goes
// through a list of all purges. A transaction copies the whole state, and restores it if it fails.

import type { Conditions, VersionMatch } from "../../../common/keys/conditions.ts";
import { isSystemKey, parseKey, parsePartKey, partKey, storedKey, userKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type {
  Batch,
  IncrementMutation,
  KeyMutation,
  LimitMutation,
  Mutation,
  Outcome,
  PurgeMutation,
  ReturnedValue,
  TransactionOperation,
} from "../../../durable/store/command.ts";
import type { Entry, EntryExtras, StoreState, Usage } from "../../../durable/store/model/entry.ts";
import { fillRevision } from "../../../durable/store/model/fill-token.ts";
import { accountedBytes, accountedRecordBytes } from "../../../durable/store/model/sizes.ts";
import { cellsOf } from "../../../durable/store/state/last-changes.ts";
import { groupOfOwner } from "../../../durable/store/state/outcome-queues.ts";
import { TransactionModel } from "./transaction-model.ts";

/** A day, as documented. Not imported from the store: the model would then repeat a mistake there. */
const REMEMBERED_MS = 24 * 60 * 60 * 1_000;
/** An expired outcome counts until the next multiple of half a day. */
const EXPIRY_STEP_MS = REMEMBERED_MS / 2;

interface Remembered {
  readonly key: string;
  readonly id: string;
  readonly fingerprint: string;
  readonly outcome: Outcome;
  readonly untilMs: number;
  readonly group: number;
  readonly namespace: string | undefined;
  /** How many of its bytes still count. It is forgotten when none is left. */
  bytesLeft: number;
}

interface Purge extends Pick<PurgeMutation, "scope" | "isSoft"> {
  readonly revision: number;
  atMs: number;
}

export class StoreModel {
  clockMs = 0;
  revision = 0;
  /** Includes dead rows. */
  rows = new Map<string, Entry>();
  /** Revision of the last change of each key, also of those that are gone. */
  changes = new Map<string, number>();
  purges: Purge[] = [];
  forgottenPurge = 0;
  readonly remembered: Remembered[] = [];
  readonly #transactions: TransactionModel = new TransactionModel(
    this,
    (operation) => this.#change(operation),
    (one) => holds(one, this.#visible(one.key), this.read(one.key, 0)),
  );

  apply(batch: Batch): Outcome[] {
    this.clockMs = Math.max(this.clockMs, batch.stampMs);
    return batch.mutations.map((mutation) => this.#applyOnce(mutation));
  }

  read(key: string, nowMs: number): Entry | undefined {
    const row = this.rows.get(key);
    if (row === undefined) return undefined;
    if (row.expiresMs !== undefined && Math.max(nowMs, this.clockMs) >= row.expiresMs) return undefined;
    const later = this.purges.filter(({ revision, scope }) => revision > row.version && concerns(scope, row));
    if (later.some(({ isSoft }) => !isSoft)) return undefined;
    const [first] = later.toSorted((one, other) => one.atMs - other.atMs);
    if (first === undefined || row.extras?.purgedMs !== undefined) return row;
    const staleMs = Math.min(first.atMs, row.extras?.staleMs ?? first.atMs);
    return { ...row, extras: { ...row.extras, staleMs, purgedMs: first.atMs } };
  }

  /** What a plain read returns. */
  #visible(key: string): Entry | undefined {
    const row = this.read(key, 0);
    const { staleMs = Number.POSITIVE_INFINITY, staleWhileRevalidateMs = 0 } = row?.extras ?? {};
    return this.clockMs < staleMs + staleWhileRevalidateMs ? row : undefined;
  }

  /** A scope keeps the times of five soft purges. Before a sixth, the closest two become one. */
  #combineSoftPurges(next: PurgeMutation): void {
    const ofScope = this.purges.filter((purge) => nameOf(purge) === nameOf(next));
    const soft = ofScope.slice(ofScope.findLastIndex(({ isSoft }) => !isSoft) + 1);
    const pairs = soft.slice(1).map((newer, at) => ({ newer, older: soft[at] as Purge }));
    const [closest] = pairs.sort((a, b) => a.newer.atMs - a.older.atMs - (b.newer.atMs - b.older.atMs));
    if (soft.length < 5 || closest === undefined) return;
    closest.newer.atMs = closest.older.atMs;
    this.purges = this.purges.filter((purge) => purge !== closest.older);
  }

  get state(): Omit<StoreState, "ranges" | "changes" | "outcomes"> {
    const rows = [...this.rows.values()];
    const usage = new Map<string, Usage>();
    for (const row of rows) {
      const owner = parsePartKey(row.key)?.key ?? row.key;
      const { kind, namespace } = parseKey(owner) ?? {};
      if (namespace === undefined) continue;
      const before = usage.get(namespace);
      const { keys = 0, bytes = 0, pinnedBytes = 0, evictableKeys = 0, evictableBytes = 0 } = before ?? {};
      usage.set(namespace, {
        ...before,
        ...(row.extras?.isEvictable && {
          evictableKeys: evictableKeys + Number(!isSystemKey(row.key)),
          evictableBytes: evictableBytes + accountedBytes(row),
        }),
        namespace,
        keys: keys + Number(!isSystemKey(row.key)),
        bytes: bytes + accountedBytes(row),
        pinnedBytes: pinnedBytes + (kind === "value" ? 0 : accountedBytes(row)),
      });
    }
    return {
      revision: this.revision,
      clockMs: this.clockMs,
      keys: rows.filter(({ key }) => !isSystemKey(key)).length,
      bytes: rows.reduce((sum, row) => sum + accountedBytes(row), 0),
      expiring: rows.filter(({ expiresMs }) => expiresMs !== undefined).length,
      usage: [...usage.values()].sort((a, b) => (a.namespace < b.namespace ? -1 : 1)),
      forgottenPurge: this.forgottenPurge,
    };
  }

  #applyOnce(logged: Mutation): Outcome {
    const mutation = logged.kind === "decide" ? logged.transaction : logged;
    const change = (): Outcome => (this.#transactions.blocks(logged) ? { kind: "conflict" } : this.#change(logged));
    if (mutation.kind === "purge") return this.#purgeOnce(mutation, change);
    const { idempotency } = mutation;
    if (idempotency === undefined) return change();
    const { key } = mutation;
    const { id, fingerprint } = idempotency;
    const known = this.#known(key, id);
    if (known !== undefined) {
      return known.fingerprint === fingerprint ? known.outcome : { kind: "idempotency_conflict" };
    }
    const outcome = change();
    const failure = outcome.kind === "transaction_failed" ? outcome.outcome : outcome;
    if (failure.kind === "incomplete_upload" || failure.kind === "conflict") return outcome;
    return this.#remember({ key, id, fingerprint, outcome }, mutation.owner);
  }

  /** A purge is applied once, whatever its round, because no slot moves to this shard. */
  #purgeOnce({ attempt, owner, scope }: PurgeMutation, change: () => Outcome): Outcome {
    if (attempt === undefined) return change();
    const { id, round } = attempt;
    const key = storedKey(scope.namespace, "");
    const known = this.#known(key, id);
    if (known !== undefined && round <= Number(known.fingerprint)) return known.outcome;
    const outcome = known?.outcome ?? change();
    return outcome.kind === "purged" ? this.#remember({ key, id, fingerprint: `${round}`, outcome }, owner) : outcome;
  }

  #known(key: string, id: string): Remembered | undefined {
    return this.remembered.findLast(
      (one) => one.key === key && one.id === id && one.bytesLeft > 0 && one.untilMs > this.clockMs,
    );
  }

  #remember(record: Pick<Remembered, "key" | "id" | "fingerprint" | "outcome">, owner: string | undefined): Outcome {
    const { key, id, fingerprint, outcome } = record;
    const group = groupOfOwner(owner);
    const bytesLeft = accountedRecordBytes(record);
    const untilMs = this.clockMs + REMEMBERED_MS;
    const own = parseKey(key)?.namespace;
    const namespace = bytesLeft > 8 * 1024 && this.#otherNamespaces(group, own) >= 4 ? undefined : own;
    this.remembered.push({ key, id, fingerprint, outcome, untilMs, group, namespace, bytesLeft });
    return outcome;
  }

  /** Number of namespaces besides `own` in which outcomes of the group count. */
  #otherNamespaces(group: number, own: string | undefined): number {
    const names = this.#counting().flatMap((one) => (one.group === group ? (one.namespace ?? []) : []));
    return new Set(names.filter((name) => name !== own)).size;
  }

  #counting(): Remembered[] {
    return this.remembered.filter(({ untilMs }) => Math.ceil(untilMs / EXPIRY_STEP_MS) * EXPIRY_STEP_MS > this.clockMs);
  }

  /** Cuts all callers to the same size, and then the namespaces of each caller, from their oldest outcomes on. */
  #forgetOutcomes(bytesMax: number, only: string | undefined): void {
    const counting = this.#counting().filter(({ namespace }) => (only ?? namespace) === namespace);
    const callers = [...Map.groupBy(counting, ({ group }) => group).values()];
    const callerBytesMax = highestLevel(callers, bytesMax);
    for (const caller of callers) {
      const queues = [...Map.groupBy(caller, ({ namespace }) => namespace).values()];
      const queueBytesMax = Math.max(1, highestLevel(queues, callerBytesMax));
      for (const queue of queues) {
        let left = queueBytesMax;
        for (const one of queue.toReversed()) {
          one.bytesLeft = Math.min(one.bytesLeft, left);
          left -= one.bytesLeft;
        }
      }
    }
  }

  #change(mutation: Mutation | TransactionOperation): Outcome {
    switch (mutation.kind) {
      case "purge":
        if (mutation.isSoft) this.#combineSoftPurges(mutation);
        this.revision += 1;
        this.purges.push({
          scope: mutation.scope,
          isSoft: mutation.isSoft,
          revision: this.revision,
          atMs: this.clockMs,
        });
        return { kind: "purged", revision: this.revision };
      case "forget_purges":
        return this.#forget(mutation.revision, mutation.except);
      case "raise_revision":
        if (mutation.revision > this.revision)
          [this.revision, this.forgottenPurge] = [mutation.revision, mutation.revision];
        return { kind: "purged", revision: this.revision };
      case "forget_outcomes":
        this.#forgetOutcomes(mutation.bytesMax, mutation.namespace);
        return { kind: "reclaimed", rows: 0 };
      case "reclaim": {
        const gone = mutation.rows.filter(({ key, version }) => {
          const row = this.rows.get(key);
          if (row?.version !== version) return false;
          if (mutation.softens === true) {
            const current = this.read(key, 0);
            return current !== undefined && current !== row && this.rows.set(key, current);
          }
          const part = parsePartKey(key);
          if (part !== undefined && this.read(part.key, 0)?.extras?.parts?.upload === part.upload) return false;
          if ((part !== undefined || mutation.evicts === true) && this.#transactions.locked.includes(part?.key ?? key))
            return false;
          const mayGo = part !== undefined || mutation.evicts === true || this.read(key, 0) === undefined;
          return mayGo && this.rows.delete(key);
        });
        return { kind: "reclaimed", rows: gone.length };
      }
      case "get": {
        const found = this.#visible(mutation.key);
        if (found?.extras?.parts !== undefined) return { kind: "too_large", bytes: found.extras.parts.bytes };
        const slidingMs = found?.extras?.slidingMs;
        const isDue = slidingMs !== undefined && this.clockMs >= (found?.expiresMs ?? 0) - slidingMs;
        return { kind: "value", found: found && returned(found), ...(isDue && { isAccessDue: true }) };
      }
      case "stage": {
        const key = partKey(mutation.key, mutation.upload, mutation.part);
        const extras = { isEvictable: mutation.isEvictable };
        if (!this.rows.has(key)) this.#write({ ...mutation, key }, mutation.value, "", { extras });
        return { kind: "staged" };
      }
      case "release_fill":
        return { kind: "fill_released", existed: this.#isInTime(mutation.key, mutation.token, undefined) };
      case "limit":
        return this.#limit(mutation);
      case "transaction":
      case "prepare":
      case "decide":
      case "finish":
      case "abort":
      case "forget":
        return this.#transactions.apply(mutation);
      case "compact":
      case "record_pass":
        return { kind: "reclaimed", rows: 0 };
      case "bootstrap_slots":
      case "move":
      case "import":
        // A store that never gives a slot away: moves.properties.test.ts compares with two that do.
        return { kind: "slots_bootstrapped" };
      default:
        return this.#conditional(mutation);
    }
  }

  #conditional(mutation: Extract<KeyMutation, { kind: "put" | "delete" | "touch" | "increment" | "append" }>): Outcome {
    const { key } = mutation;
    const [current, kept] = [this.#visible(key), this.read(key, 0)];
    if (!holds(mutation, current, kept)) {
      return { kind: "precondition_failed", version: current?.version, sourceVersion: kept?.extras?.sourceVersion };
    }
    const parts = current?.extras?.parts;
    switch (mutation.kind) {
      case "put": {
        const { fillToken, replacedTags, tags = [], metadata, sourceVersion, contentType, value } = mutation;
        const allTags = replacedTags && [...tags, ...replacedTags];
        if (fillToken !== undefined && !this.#isInTime(key, fillToken, allTags)) {
          return { kind: "fill_refused", version: current?.version };
        }
        if (mutation.parts !== undefined) {
          const { count, upload, bytes } = mutation.parts;
          const staged = Array.from({ length: count }, (_, part) => this.rows.get(partKey(key, upload, part)));
          const sum = staged.reduce((total, row) => total + (row?.value.byteLength ?? 0), 0);
          if (staged.includes(undefined) || sum !== bytes) return { kind: "incomplete_upload" };
        }
        if (mutation.returnPrevious === true && parts !== undefined) return { kind: "too_large", bytes: parts.bytes };
        const previous = mutation.returnPrevious === true && current !== undefined ? returned(current) : undefined;
        const extras = {
          ...timesOf(mutation, this.clockMs).extras,
          metadata,
          tags: mutation.tags,
          sourceVersion,
          parts: mutation.parts,
          isEvictable: mutation.isEvictable,
          hasExactTags: mutation.hasExactTags,
        };
        const { version, expiresMs } = this.#write(mutation, value, contentType, {
          lifetime: mutation,
          current,
          extras,
        });
        this.changes.set(key, version);
        return { kind: "stored", version, created: current === undefined, expiresMs, previous };
      }
      case "delete": {
        if (mutation.returnPrevious === true && parts !== undefined) return { kind: "too_large", bytes: parts.bytes };
        const previous = mutation.returnPrevious === true && current !== undefined ? returned(current) : undefined;
        this.rows.delete(key);
        this.#noteChange(key);
        return { kind: "deleted", existed: current !== undefined, previous };
      }
      case "touch": {
        if (mutation.softens === true) this.#noteChange(key);
        if (current === undefined) return { kind: "not_found" };
        const { version } = current;
        if (mutation.softens === true) {
          const [staleMs, purgedMs] = [current.extras?.staleMs ?? this.clockMs, current.extras?.purgedMs];
          const extras = { ...current.extras, staleMs: Math.min(staleMs, this.clockMs), purgedMs: this.clockMs };
          if (purgedMs === undefined) this.rows.set(key, { ...current, extras });
          return { kind: "touched", version, expiresMs: current.expiresMs };
        }
        const slidingMs = current.extras?.slidingMs;
        if (mutation.isAccess === true) {
          // It has to live `slidingMs` from now; a tenth more is written, so that one write serves many accesses.
          const isServed = slidingMs === undefined || this.clockMs < (current.expiresMs ?? 0) - slidingMs;
          if (isServed) return { kind: "touched", version, expiresMs: current.expiresMs };
        }
        const times = timesOf(mutation.isAccess === true ? { slidingMs } : mutation, this.clockMs);
        const row = this.rows.get(key) as Entry;
        const { metadata, tags, sourceVersion, isEvictable, hasExactTags } = row.extras ?? {};
        const purgedMs = current.extras?.purgedMs;
        const staleMs = purgedMs === undefined ? undefined : Math.min(times.extras?.staleMs ?? purgedMs, purgedMs);
        const stays = purgedMs === undefined ? {} : { staleMs, purgedMs };
        const extras = { ...times.extras, ...stays, metadata, tags, sourceVersion, parts, isEvictable, hasExactTags };
        this.rows.set(key, { ...row, expiresMs: times.expiresMs, extras: plain(extras) });
        return { kind: "touched", version, expiresMs: times.expiresMs };
      }
      case "increment": {
        const text = current === undefined ? (mutation.initial ?? "0") : textOf(current.value);
        if (parts !== undefined || !isNumber(text, mutation.isFloat === true)) {
          return { kind: "not_a_number", version: current?.version ?? 0 };
        }
        const sum = sumOf(text, mutation);
        if (sum === undefined) return { kind: "out_of_range", value: text };
        const { version, created, expiresMs } = this.#rewrite(mutation, current, bytesOf(sum), "text/plain");
        return { kind: "number", value: sum, version, created, expiresMs };
      }
      case "append": {
        const bytes = (parts?.bytes ?? current?.value.byteLength ?? 0) + mutation.value.byteLength;
        if (parts !== undefined || bytes > VALUE_BYTES_MAX) return { kind: "too_large", bytes };
        const whole = Uint8Array.from([...(current?.value ?? []), ...mutation.value]);
        return { kind: "stored", ...this.#rewrite(mutation, current, whole, mutation.contentType) };
      }
    }
  }

  #rewrite(mutation: KeyMutation & Lifetime, current: Entry | undefined, value: Uint8Array, contentType: string) {
    const { sourceVersion } = mutation;
    const times = timesOf(mutation, this.clockMs);
    const kept = current === undefined ? times.extras : current.extras;
    const row = this.#write(mutation, value, current?.contentType ?? contentType, {
      lifetime: mutation,
      current,
      extras: { ...kept, sourceVersion: sourceVersion ?? kept?.sourceVersion, isEvictable: undefined },
      expiresMs: current === undefined ? times.expiresMs : current.expiresMs,
    });
    this.changes.set(mutation.key, row.version);
    return { version: row.version, created: current === undefined, expiresMs: row.expiresMs };
  }

  #noteChange(key: string): void {
    this.revision += 1;
    this.changes.set(key, this.revision);
  }

  #write(
    { slot, key }: { readonly slot: number; readonly key: string },
    value: Uint8Array,
    contentType: string,
    how: { lifetime?: Lifetime; current?: Entry | undefined; extras?: EntryExtras; expiresMs?: number | undefined },
  ): Entry {
    this.revision += 1;
    const expiresMs = "expiresMs" in how ? how.expiresMs : timesOf(how.lifetime ?? {}, this.clockMs).expiresMs;
    const row: Entry = {
      slot,
      key,
      version: this.revision,
      value,
      contentType,
      createdMs: how.current?.createdMs ?? this.clockMs,
      modifiedMs: this.clockMs,
      expiresMs,
      extras: plain(how.extras ?? {}),
    };
    this.rows.set(key, row);
    return row;
  }

  /** Whether a value may be stored that was loaded under a right. `tags`: absent if those of the old value are unknown. */
  #isInTime(key: string, token: number, tags: readonly string[] | undefined): boolean {
    const since = fillRevision(token, this.revision);
    // The log cannot tell a change of the key from changes of other keys that cover both of its cells.
    const changed = [...this.changes].flatMap(([other, revision]) => (revision > since ? cellsOf(other) : []));
    if (cellsOf(key).every((cell) => changed.includes(cell)) || this.forgottenPurge > since) return false;
    return !this.purges.some(
      ({ scope, revision }) => revision > since && (tags === undefined || concerns(scope, { key, extras: { tags } })),
    );
  }

  #limit(mutation: LimitMutation): Outcome {
    if (mutation.algorithm === "token_bucket") return this.#tokenBucket(mutation);
    const { key: name, limit, windowMs, cost, algorithm, spent, ahead = 0, refund } = mutation;
    const key = `${name}\u0001${limit} ${windowMs} ${algorithm}`;
    const current = this.read(key, 0);
    const isFixed = algorithm === "fixed_window";
    // A sliding window above 256 counts in 256 grains. All takes of a grain count from the last one.
    const grainMs = isFixed || limit <= 256 ? 1 : Math.ceil(windowMs / 256);
    const spanMs = isFixed ? windowMs : windowMs - Math.max(grainMs - 1, Math.min(50, Math.floor(windowMs / 10)));
    const before = countedIn(current?.value);
    // What a leader may have taken from its allowance, and does not tell, was taken at the last moment.
    const untold: Take[] = before.ahead === 0 ? [] : [[before.untilMs - 1, before.ahead]];
    let log = before.takes;
    const note = ([takenMs, one]: Take) => {
      const lateMs = Math.max(takenMs, log.at(-1)?.[0] ?? 0);
      const atMs = isFixed ? Math.floor(lateMs / windowMs) * windowMs : lateMs;
      const same = log.find(([known]) => Math.floor(known / grainMs) === Math.floor(atMs / grainMs));
      log = [...log.filter((take) => take !== same), [atMs, one + (same?.[1] ?? 0)]];
    };
    const isSettled = spent !== undefined && spent.version === current?.version;
    for (const take of isSettled ? countedIn(spent.takes).takes : untold) note(take);
    // A refund leaves of each take what it and the later ones have beyond the refund.
    const sumFrom = (at: number) => log.slice(at).reduce((sum, [, one]) => sum + one, 0);
    log = log.map(([atMs, one], at): Take => [atMs, Math.min(one, sumFrom(at) - (refund ?? 0))]);
    log = log.filter(([atMs, one]) => one > 0 && atMs + spanMs > this.clockMs);
    const usedAt = (nowMs: number) => log.reduce((sum, [atMs, one]) => (atMs + spanMs > nowMs ? sum + one : sum), 0);
    const isAllowed = usedAt(this.clockMs) + cost <= limit;
    if (isAllowed && cost > 0) note([this.clockMs, cost]);
    const most = isAllowed || cost > limit ? 0 : limit - cost;
    const endsMs = log.map(([atMs]) => atMs + spanMs).sort((one, other) => one - other);
    const resetMs = [this.clockMs, ...endsMs].find((atMs) => usedAt(atMs) <= most) ?? this.clockMs;
    if ((isAllowed && cost > 0) || isSettled || (refund !== undefined && current !== undefined)) {
      const granted = isAllowed && cost > 0 ? Math.min(ahead, limit - usedAt(this.clockMs)) : 0;
      const windowEndMs = isFixed ? (Math.floor(this.clockMs / windowMs) + 1) * windowMs : Number.POSITIVE_INFINITY;
      const untilMs = granted === 0 ? 0 : Math.min(this.clockMs + 1_000, windowEndMs);
      const expiresMs = Math.max(this.clockMs, ...endsMs, granted === 0 ? 0 : untilMs + spanMs);
      this.#write({ ...mutation, key }, bytesOfTakes({ takes: log, ahead: granted, untilMs }), "", {
        current,
        expiresMs,
      });
    }
    return { kind: "limited", isAllowed, remaining: Math.max(0, limit - usedAt(this.clockMs)), resetMs };
  }

  /** The bucket lacked `lacked` tokens at `sinceMs`. */
  #tokenBucket(mutation: LimitMutation): Outcome {
    const { key: name, limit, windowMs, cost, spent, ahead = 0, refund } = mutation;
    const key = `${name}\u0001${limit} ${windowMs} token_bucket`;
    const current = this.read(key, 0);
    const before = countedIn(current?.value);
    let [sinceMs, lacked] = before.takes[0] ?? [0, 0];
    const usedAt = (atMs: number) => {
      // One token is `windowMs` units.
      const units = BigInt(lacked) * BigInt(windowMs) - BigInt(atMs - sinceMs) * BigInt(limit);
      return lacked === 0 || units <= 0n ? 0 : Number((units - 1n) / BigInt(windowMs)) + 1;
    };
    const note = ([atMs, one]: Take) => {
      if (usedAt(atMs) === 0) [sinceMs, lacked] = [atMs, 0];
      for (; sinceMs + windowMs <= atMs; sinceMs += windowMs) lacked -= limit;
      lacked += one;
    };
    const firstMs = (most: number) => {
      // A binary search for the last time that is too early, because a window may have a month.
      let earlyMs = this.clockMs - 1;
      for (let stepMs = 2 ** 33; stepMs >= 1; stepMs /= 2) if (usedAt(earlyMs + stepMs) > most) earlyMs += stepMs;
      return earlyMs + 1;
    };
    const isSettled = spent !== undefined && spent.version === current?.version;
    if (isSettled) countedIn(spent.takes).takes.forEach(note);
    else if (before.ahead > 0) note([before.untilMs - 1, before.ahead]);
    lacked = Math.max(0, lacked - (refund ?? 0));
    const isAllowed = usedAt(this.clockMs) + cost <= limit;
    const hasTaken = isAllowed && cost > 0;
    if (hasTaken) note([this.clockMs, cost]);
    const remaining = Math.max(0, limit - usedAt(this.clockMs));
    if (hasTaken || isSettled || (refund !== undefined && current !== undefined)) {
      const granted = hasTaken ? Math.min(ahead, remaining) : 0;
      const untilMs = granted === 0 ? 0 : this.clockMs + 1_000;
      const takes: Take[] = usedAt(this.clockMs) === 0 ? [] : [[sinceMs, lacked]];
      const expiresMs = Math.max(firstMs(0), granted === 0 ? 0 : untilMs + windowMs);
      this.#write({ ...mutation, key }, bytesOfTakes({ takes, ahead: granted, untilMs }), "", { current, expiresMs });
    }
    return { kind: "limited", isAllowed, remaining, resetMs: firstMs(isAllowed || cost > limit ? 0 : limit - cost) };
  }

  /** Purges of a scope go together, once the newest of them may go. */
  #forget(revision: number, except: readonly number[] = []): Outcome {
    const stays = (purge: Purge) => purge.revision > revision || except.includes(purge.revision);
    const kept = new Set(this.purges.filter(stays).map(nameOf));
    const gone = this.purges.filter((purge) => !kept.has(nameOf(purge)));
    this.forgottenPurge = Math.max(this.forgottenPurge, ...gone.map((purge) => purge.revision));
    this.purges = this.purges.filter((purge) => kept.has(nameOf(purge)));
    return { kind: "purged", revision };
  }
}

/** Each spelling of a tag is a scope of its own. */
function nameOf({ scope }: Pick<Purge, "scope">): string {
  const named = scope.kind === "tag" ? { ...scope, spelling: scope.spelling ?? scope.tag } : scope;
  return JSON.stringify(Object.entries(named).sort());
}

function highestLevel(lists: readonly (readonly Remembered[])[], total: number): number {
  const sizes = lists.map((list) => list.reduce((sum, { bytesLeft }) => sum + bytesLeft, 0));
  let level = total;
  while (sizes.reduce((sum, size) => sum + Math.min(size, level), 0) > total) level -= 1;
  return level;
}

function concerns(scope: PurgeMutation["scope"], row: Pick<Entry, "key" | "extras">): boolean {
  const name = parseKey(row.key);
  if (scope.kind === "locks")
    return (name?.kind === "lock" || name?.kind === "limit") && name.namespace === scope.namespace;
  if (isSystemKey(row.key)) return false;
  const { namespace, key } = userKey(row.key);
  if (namespace !== scope.namespace) return false;
  if (scope.kind === "prefix") return key.startsWith(scope.prefix);
  const { tags = [], hasExactTags } = row.extras ?? {};
  return tags.includes(scope.spelling ?? scope.tag) || (hasExactTags !== true && tags.includes(scope.tag));
}

function holds(conditions: Conditions, current: Entry | undefined, kept: Entry | undefined): boolean {
  const { ifMatch, ifNoneMatch, ifUnmodifiedSinceMs, ifValue, sourceVersion } = conditions;
  const has = (match: VersionMatch) => (match === "any" ? current !== undefined : match.includes(kept?.version ?? -1));
  if (ifMatch !== undefined && !has(ifMatch)) return false;
  if (ifNoneMatch !== undefined && has(ifNoneMatch)) return false;
  if (current !== undefined && current.modifiedMs >= (ifUnmodifiedSinceMs ?? Number.POSITIVE_INFINITY) + 1_000)
    return false;
  const { parts, sourceVersion: known } = kept?.extras ?? {};
  if (ifValue !== undefined && (parts !== undefined || current?.value.join() !== ifValue.join())) return false;
  return sourceVersion === undefined || known === undefined || sourceVersion > known;
}

function timesOf(lifetime: Lifetime, nowMs: number): { expiresMs?: number | undefined; extras?: EntryExtras } {
  const { ttlMs, expiresAtMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = lifetime;
  if (slidingMs !== undefined)
    return { expiresMs: nowMs + slidingMs + Math.ceil(slidingMs / 10), extras: { slidingMs } };
  const freshMs = ttlMs !== undefined ? nowMs + ttlMs : expiresAtMs;
  const longestMs = Math.max(staleWhileRevalidateMs ?? 0, staleIfErrorMs ?? 0);
  if (freshMs === undefined || longestMs === 0) return { expiresMs: freshMs };
  return { expiresMs: freshMs + longestMs, extras: { staleMs: freshMs, staleWhileRevalidateMs, staleIfErrorMs } };
}

function plain(extras: EntryExtras): EntryExtras | undefined {
  return Object.values(extras).some((field) => field !== undefined) ? extras : undefined;
}

function returned({ version, value, contentType }: Entry): ReturnedValue {
  return { version, value, contentType };
}

function isNumber(text: string, isFloat: boolean): boolean {
  if (isFloat) return /^-?[0-9]/.test(text) && !/^-?0[0-9]/.test(text) && Number.isFinite(Number(text));
  return /^-?[0-9]+$/.test(text) && !/^-?0[0-9]/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

function sumOf(before: string, { by, min, max, clamps, isFloat }: IncrementMutation): string | undefined {
  if (isFloat === true) {
    const [low, high] = [Number(min ?? -Number.MAX_VALUE), Number(max ?? Number.MAX_VALUE)];
    const sum = Number(before) + Number(by);
    if (clamps === true) return String(Math.min(Math.max(sum, low), high));
    return sum < low || sum > high ? undefined : String(sum);
  }
  const [low, high] = [BigInt(min ?? -(2n ** 63n)), BigInt(max ?? 2n ** 63n - 1n)];
  const sum = BigInt(before) + BigInt(by);
  if (sum >= low && sum <= high) return String(sum);
  return clamps === true ? String(sum < low ? low : high) : undefined;
}

/** When how much was taken, as the row of a limit says it. */
type Take = [atMs: number, cost: number];

interface Counted {
  readonly takes: Take[];
  readonly ahead: number;
  readonly untilMs: number;
}

function countedIn(value: Uint8Array | undefined): Counted {
  if (value === undefined) return { takes: [], ahead: 0, untilMs: 0 };
  const view = new DataView(value.buffer, value.byteOffset);
  const startMs = view.getFloat64(0);
  const takes: Take[] = [];
  for (let at = 16; at < value.byteLength; at += 8) takes.push([startMs + view.getUint32(at), view.getUint32(at + 4)]);
  return { takes, ahead: view.getUint32(8), untilMs: startMs + view.getUint32(12) };
}

function bytesOfTakes({ takes, ahead, untilMs }: Counted): Uint8Array {
  const view = new DataView(new ArrayBuffer(16 + 8 * takes.length));
  const start = takes[0]?.[0] ?? 0;
  view.setFloat64(0, start);
  view.setUint32(8, ahead);
  view.setUint32(12, ahead === 0 ? 0 : untilMs - start);
  for (const [at, [atMs, cost]] of takes.entries()) {
    view.setUint32(16 + 8 * at, atMs - start);
    view.setUint32(20 + 8 * at, cost);
  }
  return new Uint8Array(view.buffer);
}

function textOf(value: Uint8Array): string {
  return String.fromCharCode(...value);
}

function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}
