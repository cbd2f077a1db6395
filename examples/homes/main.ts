// Visits the shop in this folder from three continents.

import {
  ADMIN,
  atOnce,
  cookieOf,
  print,
  send,
  show,
  showStatuses,
  startOutage,
} from "../support/demo.ts";

/**
 * On Cloudflare, the platform locates the visitor. The local runtime takes
 * `request.cf` from a header.
 */
function visitor(latitude: string, longitude: string, address: string) {
  const cf = { latitude, longitude, clientAcceptEncoding: "identity" };
  return { "MF-CF-Blob": JSON.stringify(cf), "CF-Connecting-IP": address };
}

const cities = {
  Paris: visitor("48.85", "2.35", "192.0.2.1"),
  London: visitor("51.51", "-0.13", "192.0.2.2"),
  Toronto: visitor("43.65", "-79.38", "192.0.2.3"),
  Sydney: visitor("-33.87", "151.21", "192.0.2.4"),
};
const { Paris, Toronto, Sydney } = cities;

async function visitFromAll(): Promise<void> {
  for (const [city, headers] of Object.entries(cities))
    show(`GET /products in ${city}`, await send("GET /products", headers));
}

const created = await send("POST /cart", Sydney, {});
const { Cookie } = cookieOf(created);
show("Ada creates a cart in Sydney", created);
print(
  "Her cookie",
  `${created.headers["set-cookie"]}`.replace(/\.[^;]*/, ".…"),
);
show("Bob creates one in Toronto", await send("POST /cart", Toronto, {}));
showStatuses(
  "He tries 9 more at once",
  await atOnce(9, () => send("POST /cart", Toronto, {})),
);

console.log();
await visitFromAll();
show(
  "A new price for tea",
  await send("PUT /admin/products/tea", ADMIN, { cents: 300 }),
);
await visitFromAll();

console.log();
const cartInParis = (cookie: string) =>
  send("GET /cart", { ...Paris, Cookie: cookie });
await Promise.all(
  ["tea", "milk"].map((id) =>
    send(`PUT /cart/${id}`, { ...Sydney, Cookie }, { quantity: 2 }),
  ),
);
const cart = await cartInParis(Cookie);
// The two changes were concurrent, so their order varies.
show("Ada fills her cart, and flies to Paris", {
  ...cart,
  body: JSON.stringify(JSON.parse(cart.body), ["milk", "tea"]),
});
show(
  "Her cookie with another home",
  await cartInParis(Cookie.replace("oc.", "weur.")),
);
show(
  "Her cookie with a home that is not listed",
  await cartInParis(Cookie.replace("oc.", "afr.")),
);
show(
  "Her cookie with a forged ID",
  await cartInParis(Cookie + "a".repeat(2_000)),
);

await startOutage();
show("GET /products in Sydney", await send("GET /products", Sydney));
show("GET /cart", await cartInParis(Cookie));
