// Starts the console.

import { render } from "preact";
import { startAccess } from "./access.ts";
import { signInByLink } from "./api.ts";
import { App } from "./app.tsx";
import { startFocus } from "./focus.ts";
import { startHomes } from "./homes.ts";
import { startLive } from "./live.ts";
import { startRouter } from "./router.ts";
import { startTheme } from "./theme.ts";

signInByLink();
startTheme();
startRouter();
startAccess();
startHomes();
startLive();
startFocus();
const root = document.getElementById("app");
if (root === null) throw new Error("the page lacks the element for the console");
root.replaceChildren();
render(<App />, root);
