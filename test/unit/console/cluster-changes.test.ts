import { expect, test } from "vitest";
import { changesBetween } from "../../../worker/admin/routes/cluster-changes.ts";
import { clusterView } from "../cli/view.ts";

const moving = clusterView({ moves: { pending: [{ from: 0, to: 1, epoch: 0, slots: 3 }], cancelled: [] } });

test("the end of slot moves is an event only if the Directory has answered", () => {
  expect(changesBetween(moving, clusterView())).toMatchObject([{ text: "no slot moves in progress" }]);
  expect(changesBetween(moving, clusterView({ decisions: undefined }))).toEqual([]);
});
