// Visits the shop in this folder, and changes its prices.

import { ADMIN, send, show, startOutage } from "../support/demo.ts";

async function visit(...paths: string[]): Promise<void> {
  for (const path of paths) show(`GET ${path}`, await send(`GET ${path}`));
}

const setPrice = (id: string, cents: number, headers = ADMIN) =>
  send(`PUT /admin/products/${id}`, headers, { cents });

await visit("/", "/products/tea", "/products/milk", "/products/tea");
show(
  "With a cookie and ?utm_source=mail",
  await send("GET /products/tea?utm_source=mail", { Cookie: "theme=dark" }),
);

console.log();
show("A new price without the token", await setPrice("tea", 1, {}));
show("A new price for tea", await setPrice("tea", 300));
await visit("/", "/products/tea", "/products/milk");

console.log();
await visit("/products/honey", "/products/honey");
show("Honey is added", await setPrice("honey", 480));
await visit("/products/honey");

await startOutage();
await visit("/products/tea");
show("A new price for tea", await setPrice("tea", 350));
