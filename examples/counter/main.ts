// Sells tickets through the Worker in this folder.

import { setTimeout as sleep } from "node:timers/promises";
import {
  ADMIN,
  atOnce,
  send,
  show,
  showStatuses,
  startOutage,
} from "../support/demo.ts";

/** How old the displayed stock may be. */
const AGE_MS_MAX = 1_000;

const changeStock = (id: string, change: number, item = "ticket") =>
  send(
    `POST /admin/stock/${item}`,
    { ...ADMIN, "Idempotency-Key": id },
    { change },
  );

show("A delivery of 12 tickets", await changeStock("delivery-1", 12));
show("Order 1 takes 2", await changeStock("order-1", -2));
show("Order 1 is sent again", await changeStock("order-1", -2));
show("Order 1 is sent with another quantity", await changeStock("order-1", -3));
show(
  "An order for an unknown item",
  await changeStock("order-2", -1, "poster"),
);
showStatuses(
  "25 orders at once for the last 10",
  await atOnce(25, (index) => changeStock(`rush-${index}`, -1)),
);
await sleep(AGE_MS_MAX);
show("GET /stock/ticket, a second later", await send("GET /stock/ticket"));

await startOutage();
show("An order", await changeStock("order-3", -1));
