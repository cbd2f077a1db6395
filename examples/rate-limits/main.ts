// Calls the Worker in this folder from several addresses. Locally, a header
// sets the caller's address.

import {
  atOnce,
  print,
  type Reply,
  send,
  show,
  showStatuses,
  startOutage,
} from "../support/demo.ts";

const from = (address: string) => ({ "CF-Connecting-IP": address });
const hello = (address: string) => send("GET /hello", from(address));
const reset = (address: string, email: string) =>
  send("POST /password-reset", from(address), { email });

const first = await hello("192.0.2.1");
show("GET /hello", first);
print("X-RateLimit-Remaining", `${first.headers["x-ratelimit-remaining"]}`);

const burst: Reply[] = [];
for (let wave = 0; wave < 7; wave++)
  burst.push(
    ...(await atOnce(10, (index) => hello(`2001:db8::${wave}:${index}`))),
  );
showStatuses("70 requests from one IPv6 network", burst);
const refused = await hello("2001:db8::1");
show("One more", refused);
const retryAfter = Number(refused.headers["retry-after"]);
print(
  "Retry-After",
  retryAfter >= 1 && retryAfter <= 60 ? "at most a minute" : retryAfter,
);
show("Another network", await hello("2001:db8:0:1::1"));

const resets = await atOnce(5, (index) =>
  reset(`198.51.100.${index}`, "ada@example.com"),
);
showStatuses("5 resets for one mailbox from 5 addresses", resets);
show(
  "The same mailbox in capitals",
  await reset("192.0.2.1", "ADA@example.com"),
);

await startOutage();
show("GET /hello", await hello("192.0.2.1"));
show("POST /password-reset", await reset("192.0.2.1", "bob@example.com"));
