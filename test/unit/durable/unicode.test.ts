// Text that a client chooses is the same on every replica: from the leader's memory, the log and a checkpoint.

import fc from "fast-check";
import { expect, test } from "vitest";
import { DEFAULT_NAMESPACE, storedKey } from "../../../common/keys/keyspace.ts";
import { scaled } from "../../support/effort.ts";
import { anyText } from "../../support/unicode.ts";
import { type Host, restarted, ShardGroup, T } from "./shard-group.ts";

test("all replicas have the same keys and metadata, whatever their characters", async () => {
  const written = fc.uniqueArray(fc.record({ name: anyText.filter(Boolean), metadata: anyText }), {
    minLength: 8,
    selector: ({ name }) => name,
  });
  const property = fc.asyncProperty(written, async (values) => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const keyOf = (name: string) => storedKey(DEFAULT_NAMESPACE, name);
    const metadataAt = (host: Host) =>
      group.clock.until(
        Promise.all(
          values.map(async ({ name }) => {
            const reply = await host.read(keyOf(name), "eventual");
            return reply.status === "ok" ? reply.entry?.extras?.metadata : reply;
          }),
        ),
      );
    const puts = values.map(({ name, metadata }) => leader.put(keyOf(name), "value", { metadata }));
    await group.clock.until(Promise.all(puts));
    await group.clock.pass(2 * T.quiesceAfterMs);
    const expected = values.map(({ metadata }) => metadata);
    for (const host of group.hosts) expect(await metadataAt(host)).toEqual(expected);
    leader.replica.storeAll();
    await group.clock.pass(T.heartbeatMs);
    expect(await metadataAt(restarted(leader))).toEqual(expected);
  });
  await fc.assert(property, { numRuns: scaled(15, 15) });
});
