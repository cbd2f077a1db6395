// Halo in front of a static site. The cluster needs no code, only the setting
// HALO_ORIGIN. This program plays the site at that address, and its visitors.

import { startOrigin } from "../../tools/local/origin.ts";
import { visit } from "../support/visit.ts";

const { HALO_URL: proxy, HALO_ORIGIN: address = "" } = process.env;
const files = new Map([["/index.html", "<h1>Tea shop</h1>"]]);

// Like most file servers, it names no lifetime. The cache derives one from the
// date of the file.
const site = await startOrigin(
  ({ url = "" }, response) => {
    const file = files.get(url);
    if (file === undefined) response.writeHead(404).end("no such file");
    else
      response
        .setHeader("Last-Modified", "Wed, 01 Jan 2025 00:00:00 GMT")
        .end(file);
  },
  Number(new URL(address).port),
);

console.log(await visit(`${proxy}/index.html`));
console.log(await visit(`${proxy}/index.html`, { Range: "bytes=4-11" }));
console.log(await visit(`${proxy}/missing.html`));
site.stop();
console.log(`the site is down; ${await visit(`${proxy}/index.html`)}`);
