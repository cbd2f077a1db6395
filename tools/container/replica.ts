// The container's replica: Halo's own, which also knows whether the volume is nearly full (disk-watch.ts).

import { CacheReplica } from "../../durable/index.ts";
import { DISK_CHECK_MS, hasFreePages, LOW_DISK_FILE } from "./disk-space.ts";

/** Bindings of runtime-config.ts: the directory of all databases, and the name of the replicas' folder in it. */
interface DiskBindings {
  readonly DATABASES: Fetcher;
  readonly REPLICA_FOLDER: string;
}

export class HaloReplica extends CacheReplica {
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** Size of this object's database file. Undefined: the volume has space. */
  #fileBytes: number | undefined;

  protected override isDiskFull(): boolean {
    if (Date.now() >= this.#checkedMs + DISK_CHECK_MS) {
      this.#checkedMs = Date.now();
      this.ctx.waitUntil(this.#check());
    }
    return this.#fileBytes !== undefined && !hasFreePages(this.#fileBytes, this.ctx.storage.sql.databaseSize);
  }

  async #check(): Promise<void> {
    const { DATABASES, REPLICA_FOLDER } = this.env as DiskBindings;
    const head = (file: string) => DATABASES.fetch(`http://databases/${file}`, { method: "HEAD" });
    const file = (await head(LOW_DISK_FILE)).ok ? await head(`${REPLICA_FOLDER}/${this.ctx.id}.sqlite`) : undefined;
    this.#fileBytes = file && Number(file.headers.get("Content-Length"));
  }
}
