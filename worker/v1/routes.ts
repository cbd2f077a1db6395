// The routes for clients, in the order in which the documentation lists them.

import type { Route } from "../router/route.ts";
import { appendRoutes } from "./append.ts";
import { batchRoutes } from "./batch.ts";
import { counterRoutes } from "./counters.ts";
import { homeRoutes } from "./home.ts";
import { getValue } from "./kv/kv.ts";
import { fillRoutes } from "./kv/kv-fill.ts";
import { deleteValue, putValue } from "./kv/kv-write.ts";
import { limitRoutes } from "./limits.ts";
import { lockRoutes } from "./locks.ts";
import { purgeRoutes } from "./purge.ts";
import { scanRoutes } from "./scan.ts";
import { statusRoutes } from "./status.ts";
import { touchRoutes } from "./touch.ts";
import { transactionRoutes } from "./transactions.ts";
import { whoAmIRoutes } from "./whoami.ts";

/** The routes that a service binding can reach. */
export const CLIENT_ROUTES: readonly Route[] = [
  [getValue, putValue, deleteValue],
  touchRoutes,
  fillRoutes,
  counterRoutes,
  appendRoutes,
  batchRoutes,
  scanRoutes,
  purgeRoutes,
  lockRoutes,
  limitRoutes,
  transactionRoutes,
  statusRoutes,
  homeRoutes,
  whoAmIRoutes,
].flat();
