import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { History } from "../../../bench/hits/history.ts";
import { KvModel } from "../../../bench/hits/kv-model.ts";
import { PAGES, withRecordedHits } from "../../../bench/hits/pages.ts";
import { projectFile } from "../../../bench/world/recording.ts";

it("counts staleness from the first write that certainly follows the value", () => {
  const history = new History();
  history.begin("k", 0).write.endedMs = 100;
  history.begin("k", 50).write.endedMs = 150;
  history.begin("k", 200).write.endedMs = 300;
  history.begin("k", 400);
  expect([0, 1, 2, 3].map((version) => history.stalenessMs("k", version, 1_000))).toEqual([900, 700, 700, 0]);
});

it("models a KV whose data centres each keep a value for a minute", () => {
  const history = new History();
  const kv = new KvModel(history);
  const read = (dataCentre: number, nowMs: number) => kv.read({ region: "oc", dataCentre }, "k", nowMs);
  expect([read(0, 0).isLocal, read(1, 0).isLocal]).toEqual([false, false]);
  history.begin("k", 0).write.endedMs = 1_000;
  expect(read(0, 59_000)).toMatchObject({ isLocal: true, staleMs: 58_000 });
  expect(read(0, 60_000)).toMatchObject({ isLocal: false, staleMs: 0 });
});

it.each(PAGES)("%s has the recorded tables", (page) => {
  const text = readFileSync(projectFile(page), "utf8");
  expect(text).toBe(withRecordedHits(page, text));
});
