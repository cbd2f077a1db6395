// The largest data centre is lost, with every object in it, which may include the Directory. Each object gets a random
// data centre, so the scenario runs many clusters. It counts the requests of the first minute, long before any replica
// is replaced. The clients do not retry, and have no Cache API.

import { limitCapacity } from "../../test/support/platform/capacity.ts";
import { DataCentres } from "../../test/support/platform/data-centres.ts";
import { failedShare, runTraffic, type Second } from "../../test/support/platform/traffic.ts";
import { target } from "../harness/targets.ts";
import { LOST_DATA_CENTRE } from "../world/subject.ts";
import { CRON_MS, onPlatform, type Scenario, type Stage } from "./scenario.ts";

const CLUSTERS = 12;
/** One in so many clusters grows under load. The others keep their first shard. */
const GROWN_EVERY = 8;
/** With the capacity divided by GROWTH_SCALE, this rate is a little above the threshold for growth. */
const GROWTH_SCALE = 20;
const GROWTH_REQUESTS_PER_SECOND = 23;
const GROWTH_SECONDS = 12;
const SECONDS = 60;
const REQUESTS_PER_SECOND = 1;
const KEYS = 10;
/** After so many requests, the next ones come from a new isolate. */
const REQUESTS_PER_ISOLATE = 15;

export const dataCentre: Scenario = {
  targets: [
    target("data_centre.failed_share", "largest data centre lost: share of requests that fail", { most: 0.02 }, ""),
  ],
  async run({ seed }) {
    const counts: Second[] = [];
    let acknowledgedLost = 0;
    for (let cluster = 0; cluster < CLUSTERS; cluster++) {
      const drawn = seed * CLUSTERS + cluster;
      const outcome = await onPlatform(drawn, {}, async (stage) => {
        const dataCentres = new DataCentres(stage.deployment, drawn);
        limitCapacity(stage.deployment, GROWTH_SCALE);
        for (let key = 0; key < KEYS; key++) await stage.ledger.write();
        if (cluster % GROWN_EVERY === 0) await grow(stage);
        // The first health check places the voters, and the second wipes the replaced objects.
        await stage.time.pass(2.5 * CRON_MS);
        counts.push(...(await lose(stage, dataCentres)));
        return {};
      });
      acknowledgedLost += outcome.acknowledgedLost;
    }
    return { figures: { failed_share: failedShare(counts) }, acknowledgedLost };
  },
};

async function grow({ deployment, operator, time }: Stage): Promise<void> {
  const halo = deployment.client();
  const requests: Promise<unknown>[] = [];
  for (let key = 0; key < GROWTH_SECONDS * GROWTH_REQUESTS_PER_SECOND; key++) {
    requests.push(halo.increment(`count:${key}`));
    await time.pass(1_000 / GROWTH_REQUESTS_PER_SECOND);
  }
  await Promise.all(requests);
  await operator.until("the cluster has grown", async () => (await operator.published()).shards.length > 1);
}

async function lose({ deployment, ledger, time }: Stage, dataCentres: DataCentres): Promise<readonly Second[]> {
  let sent = 0;
  const send = (): Promise<unknown> => {
    const isolate = 1 + Math.floor(sent++ / REQUESTS_PER_ISOLATE);
    const halo = deployment.client({ namespace: "ledger", retry: { attemptsMax: 1 } }, undefined, isolate);
    return Math.random() < 0.3 ? ledger.write(halo) : halo.get(`entry:${sent % KEYS}`);
  };
  // The first isolate is in use, and the groups are awake, when the data centre fails.
  await runTraffic(time, 5, () => REQUESTS_PER_SECOND, send);
  dataCentres.lose(LOST_DATA_CENTRE);
  const counts = await runTraffic(time, SECONDS, () => REQUESTS_PER_SECOND, send);
  // Brings all objects back. Otherwise the ledger could not be read from a shard that has lost its majority.
  for (const object of deployment.objects.values()) object.isDown = false;
  return counts;
}
