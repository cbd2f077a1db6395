// One page, read in Europe and in America, and purged by its tag. This example
// starts a cluster of its own, with a process for the edge of each region.

import { Halo } from "../../client/index.ts";
import { startOrigin } from "../../tools/local/origin.ts";
import { startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { visit } from "../support/visit.ts";

let price = 250;
const shop = await startOrigin((_, response) => {
  response
    .writeHead(200, {
      "Cache-Control": "s-maxage=3600",
      "Cache-Tag": "product:tea",
    })
    .end(`tea costs ${price}`);
});
const cluster = await startRegionCluster({
  replicas: 1,
  edges: ["weur", "enam"],
  shards: 1,
  token: newToken(),
  vars: { HALO_ORIGIN: shop.url },
});

const { edges, url, token } = cluster;
// The host is part of the key. On Cloudflare, all edges have the same.
const site = { Host: "shop.example.com" };
try {
  for (const edge of edges)
    console.log(`${edge.region}: ${await visit(`${edge.url}/tea`, site)}`);
  price = 300;
  await new Halo({ url, token, namespace: "proxy" }).purge({
    tags: ["product:tea"],
  });
  console.log("purged in weur");
  for (const edge of edges.toReversed())
    console.log(`${edge.region}: ${await visit(`${edge.url}/tea`, site)}`);
} finally {
  await cluster.stop();
  shop.stop();
}
