import { describe, expect, it } from "vitest";
import type { ServedBy } from "../../../../durable/wire/protocol.ts";
import { servedBy } from "../../../../worker/http/served-by.ts";
import { parseServedBy } from "../../../support/served-by.ts";

describe("Halo-Served-By", () => {
  const from: ServedBy = { shard: 3, replica: 1, role: "follower", term: 12, index: 9_007_199_254 };

  it("is a dictionary that parses back to the same answer, also with unknown members", () => {
    expect(servedBy(from)).toBe("shard=3, replica=1, role=follower, term=12, index=9007199254");
    expect(parseServedBy(servedBy(from))).toEqual(from);
    expect(parseServedBy(`colo=fra, ${servedBy(from)}, extra=1`)).toEqual(from);
  });

  it("is not parsed if a member is missing or invalid", () => {
    for (const text of ["", "shard=3", servedBy(from).replace("follower", "king"), servedBy(from).replace("12", "x")]) {
      expect(parseServedBy(text)).toBeUndefined();
    }
  });
});
