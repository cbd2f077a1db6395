// The container's replica: Halo's own, which also knows whether the volume is nearly full (disk-watch.ts).

import { ReplicaObject } from "../../durable/index.ts";
import { DISK_CHECK_MS, hasFreePages, LOW_DISK_FILE, MIB, USED_DISK_FILE } from "./disk-space.ts";

/** Bindings of runtime-config.ts: the directory of all databases, and the name of the replicas' folder in it. */
interface DiskBindings {
  readonly DATABASES: Fetcher;
  readonly REPLICA_FOLDER: string;
}

/**
 * The start time of the newest check, by any replica, that found space on the volume. All replicas run in this isolate
 * and share this value, which overrides their older results. A follower checks only when it is called, so its own
 * outdated result would otherwise make the leader refuse writes again.
 */
let hadSpaceMs = Number.NEGATIVE_INFINITY;

export class HaloReplica extends ReplicaObject {
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** The last check that found the volume nearly full, with the size of this object's database file. */
  #low: { readonly checkedMs: number; readonly fileBytes: number; readonly shortfallBytes: number } | undefined;
  /** The share that the last check found in USED_DISK_FILE, with the size of this object's database file. */
  #used: { readonly share: number; readonly fileBytes: number } | undefined;

  protected override isDiskFull(): boolean {
    if (Date.now() >= this.#checkedMs + DISK_CHECK_MS) {
      this.#checkedMs = Date.now();
      this.ctx.waitUntil(this.#check(this.#checkedMs));
    }
    if (this.#low === undefined || this.#low.checkedMs < hadSpaceMs) return false;
    return !hasFreePages(this.#low.fileBytes, this.ctx.storage.sql.databaseSize, this.#low.shortfallBytes);
  }

  /** A file never shrinks, so its free pages do not count. Each write calls `isDiskFull`, which keeps the result fresh. */
  protected override volumeShare(): number {
    if (this.#used === undefined) return 0;
    return this.#used.share * Math.min(1, this.ctx.storage.sql.databaseSize / this.#used.fileBytes);
  }

  /** Waits for a check of the volume, because an instance that this call has woken has no result yet. */
  override async status(...args: Parameters<InstanceType<typeof ReplicaObject>["status"]>) {
    const isLow = await this.#check(Date.now());
    const status = await super.status(...args);
    return isLow ? { ...status, isVolumeLow: true as const } : status;
  }

  /** Returns whether the volume is nearly full, and records the result. */
  async #check(checkedMs: number): Promise<boolean> {
    const { DATABASES, REPLICA_FOLDER } = this.env as DiskBindings;
    const head = (file: string) => DATABASES.fetch(`http://databases/${file}`, { method: "HEAD" });
    const lengthOf = ({ headers }: Response) => Number(headers.get("Content-Length"));
    const [marker, used] = await Promise.all([head(LOW_DISK_FILE), head(USED_DISK_FILE)]);
    const fileBytes = marker.ok || used.ok ? lengthOf(await head(`${REPLICA_FOLDER}/${this.ctx.id}.sqlite`)) : 0;
    if (marker.ok) this.#low = { checkedMs, fileBytes, shortfallBytes: lengthOf(marker) * MIB };
    else hadSpaceMs = Math.max(hadSpaceMs, checkedMs);
    this.#used = used.ok ? { share: lengthOf(used) / 100, fileBytes } : undefined;
    return marker.ok;
  }
}
