// The routes for operators, with the files of the console that Halo's build has written.

import consoleFiles from "./console/dist/console.txt";
import { operatorRoutes } from "./operator-routes.ts";

export const createOperatorRoutes = operatorRoutes(consoleFiles);
