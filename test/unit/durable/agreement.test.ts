import { describe, expect, test } from "vitest";
import { agreementOf } from "../../../worker/health-check/agreement.ts";

/** `at(7, 1)`: at log index 7, the state has the hash 1. */
const at = (index: number, hash: number, hashVersion = 1) => ({ index, hash, hashVersion });

describe("the agreement of replicas", () => {
  test("is judged at the newest index that most replicas know", () => {
    const agreement = agreementOf([
      { name: "a", states: [at(9, 5), at(8, 1), at(4, 0)] },
      { name: "b", states: [at(8, 1), at(4, 0)] },
      { name: "c", states: [at(10, 6), at(8, 2)] },
    ]);
    expect(agreement).toMatchObject({ index: 8, common: at(8, 1), agreeing: ["a", "b"], differing: ["c"], silent: [] });
  });

  test("is unknown if no two replicas can be compared, for want of a common index or way of hashing", () => {
    expect(agreementOf([{ name: "a", states: [at(9, 5)] }])).toBeUndefined();
    expect(
      agreementOf([
        { name: "a", states: [at(9, 5)] },
        { name: "b", states: [at(8, 5)] },
      ]),
    ).toBeUndefined();
    expect(
      agreementOf([
        { name: "a", states: [at(9, 5, 1)] },
        { name: "b", states: [at(9, 5, 2)] },
      ]),
    ).toBeUndefined();
    expect(
      agreementOf([
        { name: "a", states: [] },
        { name: "b", states: [] },
      ]),
    ).toBeUndefined();
  });

  test("names the replicas that report no state", () => {
    const agreement = agreementOf([
      { name: "a", states: [at(9, 5)] },
      { name: "b", states: [] },
      { name: "c", states: [at(9, 5)] },
    ]);
    expect(agreement).toMatchObject({ agreeing: ["a", "c"], silent: ["b"] });
  });

  test("counts every replica that differs, whatever its state is", () => {
    const agreement = agreementOf(
      ["a", "b", "c", "d"].map((name, hash) => ({ name, states: [at(1, Math.max(1, hash))] })),
    );
    expect(agreement).toMatchObject({ agreeing: ["a", "b"], differing: ["c", "d"] });
  });
});
