// A database that an earlier build has written must stay readable, and the same operations must give the same bytes. If
// these tests fail, your change needs a new format: see "Change the format" in .github/EXTENDING.md.

import { readFileSync, writeFileSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import { HaloLockHeldError, op, text } from "../../../client/index.ts";
import { FORMATS } from "../../../common/format.ts";
import { METADATA_RECORD } from "../../../durable/store/codec/entry-codec.ts";
import { MUTATION } from "../../../durable/store/commands/table.ts";
import { slotOf } from "../../../routing/slots.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import {
  entriesIn,
  fileOf,
  type Golden,
  KEYS,
  OPEN_TRANSACTION,
  readGolden,
  recordCluster,
  restoreCluster,
  VARIABLES,
  valuesIn,
  writeGolden,
} from "./golden.ts";
import { replay } from "./replay.ts";

const SLOT_KEYS = ["a", "user:7", "{user:7}/cart", "{}a", "é 😀", "k".repeat(500)];

const SINCE_FORMAT_6 = [
  ...["purge", "delete", "touch"].flatMap((kind) => [`${kind} with barrier`, `${kind} with sparesKept`]),
  ...["put with hasExactTags", "tombstone of a spelling", "tombstone with sparesKept"],
  ...["mutation record_pass", "pass with spread", "retention kept", "retention retries"],
];

/** A follower may lack the last entries. One of these two replicas is in every majority, so it has the whole log. */
const replayAll = ({ objects }: Golden) =>
  objects.flatMap(({ name, database }) => {
    const replayed = /:r[01]:/.test(name) ? replay(database) : undefined;
    return replayed === undefined ? [] : [{ name, ...replayed }];
  });

const measure = (replayed: ReturnType<typeof replayAll>) => ({
  slots: SLOT_KEYS.map(slotOf).join(" "),
  ...Object.fromEntries(replayed.map(({ name, measured }) => [name, measured])),
});

beforeAll(async () => {
  if (process.env.WRITE_GOLDEN === undefined) return;
  const golden = await withCluster(VARIABLES, recordCluster, 1);
  writeGolden(`${FORMATS.max}`, golden);
  writeFileSync(fileOf(`${FORMATS.max}`, "measured.json"), `${JSON.stringify(measure(replayAll(golden)), null, 2)}\n`);
});

const formats = Array.from({ length: FORMATS.max - FORMATS.min + 1 }, (_, at) => `${FORMATS.min + at}`);
/** The first set of format 4 has no periodic compaction, so that format has a second one. */
const sets = [...formats, "4-compacted"];

describe.each(sets)("the checked-in cluster of format %s", (set) => {
  const hasFormat4 = Number.parseInt(set, 10) === 4;
  let golden: Golden;
  let replayed: ReturnType<typeof replayAll>;

  beforeAll(() => {
    golden = readGolden(set);
    replayed = replayAll(golden);
  });

  function withGolden(work: (cluster: Cluster, golden: Golden) => Promise<void>): Promise<void> {
    return withCluster(golden.variables, async (cluster) => {
      await restoreCluster(cluster, golden);
      await work(cluster, golden);
    });
  }

  test("has every kind of log entry, mutation and metadata record", () => {
    const all = [
      ...["noop", "batch", "config"].map((kind) => `entry ${kind}`),
      ...MUTATION.names
        .filter((kind) => (set !== "4" || kind !== "compact") && kind !== "record_pass")
        .map((kind) => `mutation ${kind}`),
      ...METADATA_RECORD.names.map((kind) => `record ${kind}`),
      ...(hasFormat4 ? [] : ["evictable put", "evictable stage", "end user's put"]),
      ...(Number.parseInt(set, 10) < 6 ? [] : SINCE_FORMAT_6),
    ];
    const found = new Set(replayed.flatMap(({ kinds }) => [...kinds]));
    expect(all.filter((kind) => !found.has(kind))).toEqual([]);
  });

  test("has operations that still give the same bytes, sizes, hashes and slots", () => {
    expect(measure(replayed)).toEqual(JSON.parse(readFileSync(fileOf(set, "measured.json"), "utf8")));
  });

  test("is read, listed, exported and deleted", () =>
    withGolden(async ({ halo, operator }, { exported, values }) => {
      const expected = { ...values, [OPEN_TRANSACTION]: Object.fromEntries(KEYS.map((key) => [key, key])) };
      for (const [name, stored] of Object.entries(expected))
        expect(await valuesIn(halo.namespace(name)), name).toEqual(stored);
      expect(exported.length).toBeGreaterThan(600);
      expect(entriesIn(await operator.export())).toEqual(exported);

      await expect(halo.namespace("locks").lock("held").acquire()).rejects.toThrow(HaloLockHeldError);
      const repeated = await halo
        .namespace("idempotency-records")
        .getAndDelete("taken", text, { idempotencyKey: "order-7" });
      expect(repeated).toBe("v");

      for (const [name, stored] of Object.entries(expected)) {
        const namespace = halo.namespace(name);
        await namespace.batch(Object.keys(stored).map((key) => op.delete(key)));
        expect(await valuesIn(namespace), name).toEqual({});
      }
      await halo.set("new", "value");
      expect(await halo.get("new")).toBe("value");
    }));

  test("has evictable values only from format 5 on, whatever has written them", () =>
    withGolden(async ({ operator }) => {
      const lines = entriesIn(await operator.export()).filter(({ type }) => type === "entry");
      const evictable = lines.filter((line) => line.evictable === true).map(({ namespace }) => namespace);
      const loaded = ["compacted", "evictable-values", "filled-values", "fills"];
      expect([...new Set(evictable)]).toEqual(hasFormat4 ? [] : loaded);
      await operator.shards();
      const { shards } = await operator.admin.cluster();
      const isAllKept = shards.every(({ bytes, capacity }) => Number(capacity?.keptBytes) >= bytes);
      expect(isAllKept).toBe(hasFormat4);
    }));

  test("has tags that a purge matches in any case only before format 6", () =>
    withGolden(async ({ halo }) => {
      const other = halo.at("oc");
      await halo.purge({ tags: ["NAMES"] });
      expect(await other.get("name")).toBe(Number.parseInt(set, 10) < 6 ? undefined : "oc");
    }));

  test("has a second home, which keeps its versions and which a purge reaches", () =>
    withGolden(async ({ halo }, { versionInOtherHome: version }) => {
      const other = halo.at("oc");
      expect(await other.getEntry("name")).toMatchObject({ value: "oc", version });
      expect(await halo.at("weur").get("name")).toBeUndefined();
      await halo.purge({ tags: ["names"] });
      expect(await other.get("name")).toBeUndefined();
      expect((await other.set("name", "again")).version).toBeGreaterThan(version);
    }));

  test("has standbys from which it recovers", () =>
    withGolden(async ({ halo, operator }, { objects, values }) => {
      const region = objects.find(({ name, region }) => region !== "weur" && !name.includes(".oc:"))?.region ?? "weur";
      await operator.loseHomeAndRecover(region);
      await operator.shards();
      for (const name of ["values", "large-values", "counters", "purges"])
        expect(await valuesIn(halo.namespace(name)), name).toEqual(values[name]);
    }));
});
