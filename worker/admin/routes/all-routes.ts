// All routes of the API: those for clients, then those for operators.

import type { Route } from "../../router/route.ts";
import { CLIENT_ROUTES } from "../../v1/routes.ts";
import { backgroundRoutes } from "./background.ts";
import { checkRoutes } from "./check.ts";
import { clusterRoutes } from "./cluster.ts";
import { eventRoutes } from "./events.ts";
import { homesRoutes } from "./homes.ts";
import { keyRoutes } from "./keys.ts";
import { metricsRoutes } from "./metrics.ts";
import { namespaceRoutes } from "./namespaces.ts";
import { probeRoutes } from "./probe.ts";
import { regionRoutes } from "./regions.ts";
import { shardRoutes } from "./shards.ts";
import { slowLogRoutes } from "./slow-log.ts";
import { standbyRoutes } from "./standbys.ts";
import { topologyRoutes } from "./topology.ts";
import { backupRoutes } from "./transfer.ts";
import { verifyRoutes } from "./verify.ts";

export const ROUTES: readonly Route[] = [
  CLIENT_ROUTES,
  metricsRoutes,
  clusterRoutes,
  namespaceRoutes,
  eventRoutes,
  shardRoutes,
  keyRoutes,
  backgroundRoutes,
  backupRoutes,
  slowLogRoutes,
  standbyRoutes,
  homesRoutes,
  regionRoutes,
  topologyRoutes,
  checkRoutes,
  verifyRoutes,
  probeRoutes,
].flat();
