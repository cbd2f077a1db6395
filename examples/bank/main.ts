// Moves money between accounts on different shards, while the machine that
// leads one of them is killed with -9. The example starts a cluster of its own,
// because it needs machines to kill.

import { Halo, json } from "../../client/index.ts";
import { leaderOf, readStatus } from "../../tools/local/status.ts";
import { startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";

const cluster = await startRegionCluster({
  replicas: 3,
  shards: 2,
  token: newToken(),
});
const halo = new Halo({
  url: cluster.url,
  token: cluster.token,
  deadlineMs: 60_000,
  retry: { attemptsMax: 20 },
});
const customers = ["ada", "bob", "cleo", "dan"];
const accounts = [...customers, "shop"];

/** Returns false if an account is missing, or the payer has too little. */
function transfer(
  payer: string,
  payee: string,
  amount: number,
): Promise<boolean> {
  // A payment to oneself would create money, and a negative one would steal it.
  if (payer === payee || !Number.isSafeInteger(amount) || amount <= 0)
    throw new RangeError("Expected two accounts and a positive whole amount.");
  return halo.transaction(async (tx) => {
    const [from, to] = await tx.getMany([payer, payee], json);
    if (from === undefined || to === undefined || from < amount)
      return tx.abort(false);
    tx.set(payer, from - amount);
    tx.set(payee, to + amount);
    return true;
  });
}

async function printBalances(): Promise<void> {
  const balances = await halo.transaction((tx) => tx.getMany(accounts));
  const sum = balances.reduce((all, value) => all + value, 0);
  const parts = balances.map((value, at) => `${accounts[at]} ${value}`);
  console.log(`${parts.join(", ")}: ${sum} in all`);
}

async function killLeader(shard: number): Promise<void> {
  const leader = await until(
    "a leader",
    async () => leaderOf(await readStatus(cluster), shard),
    { timeoutMs: 30_000 },
  );
  const machine = cluster.machines[leader.replica];
  if (machine === undefined) throw new Error("every replica has a machine");
  await cluster.kill(machine);
  console.log(`killed the leader of shard ${shard}`);
}

let payments = 0;

/**
 * Pays until the account is empty. The other customers go on paying during the
 * kill.
 */
async function spendAll(customer: string): Promise<void> {
  while (await transfer(customer, "shop", 20)) {
    if (++payments === 5) await killLeader(0);
  }
}

try {
  await halo.setMany(accounts.map((account) => [account, 100]));
  await printBalances();
  await Promise.all(customers.map(spendAll));
  console.log(`${payments} payments of 20`);
  await printBalances();
} finally {
  await cluster.stop();
}
