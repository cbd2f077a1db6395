// Counts the records of the data set in the cluster. If the count is too high, two shards have kept the same record. If
// it is too low, no shard has kept it.

import type { Endpoint } from "../../../cli/local/running.ts";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { until } from "../../../tools/local/until.ts";
import { RECORDS_PREFIX } from "../failover/data-set.ts";
import { refusalOf, target } from "../failover/load.ts";

/** The timeout of a count. It is long, because counting reads every key. */
const TIMEOUT_MS = 60_000;

export async function countRecords(endpoint: Endpoint): Promise<number> {
  const connection = new HttpConnection(target(endpoint), { timeoutMs: TIMEOUT_MS });
  let refusal = "";
  try {
    return await until(
      "the records are counted",
      async () => {
        const outcome = await connection.request({ method: "GET", path: `/v1/count?prefix=${RECORDS_PREFIX}` });
        if (outcome.kind === "reply" && outcome.status === 200) {
          return (JSON.parse(outcome.text()) as { readonly count: number }).count;
        }
        refusal = refusalOf(outcome);
        return undefined;
      },
      { timeoutMs: TIMEOUT_MS, everyMs: 500 },
    );
  } catch (error) {
    throw new Error(`the records cannot be counted, at last with ${refusal}`, { cause: error });
  } finally {
    connection.close();
  }
}
