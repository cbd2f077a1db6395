// Every route of the API, as the documentation lists them.

import type { Route } from "../router/route.ts";
import { CLIENT_ROUTES } from "../v1/route-table.ts";
import { ADMIN_ROUTES } from "./admin-routes.ts";

export const ROUTES: readonly Route[] = [...CLIENT_ROUTES, ...ADMIN_ROUTES];
