// The routes for clients except values by key: several keys, coordination. Loaded when the first request for one of them
// arrives.

import { type CreateRouteGroup, createRouteGroup } from "../router/route-group.ts";
import { CLIENT_ROUTES } from "./route-table.ts";

export const createOtherRoutes: CreateRouteGroup = (serve, onError) => createRouteGroup(CLIENT_ROUTES, serve, onError);
