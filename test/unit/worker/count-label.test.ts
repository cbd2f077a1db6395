import { expect, test } from "vitest";
import { countLabelOf } from "../../../worker/http/count-label.ts";

test.each([
  ["65535", "65535"],
  ["x".repeat(33), undefined],
  ["a b", undefined],
])("the count label %s of a request reaches the shard as %s", (text, label) => {
  expect(countLabelOf(new Headers({ "Halo-Count": text }))).toBe(label);
});
