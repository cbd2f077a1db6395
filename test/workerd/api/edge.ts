// The HTTP API of the Worker under test, with the retries of test/support/real-time.ts.

import { SELF } from "cloudflare:test";
import { httpApi } from "../../support/http-api.ts";
import { retrying } from "../../support/real-time.ts";

export const retryingFetch = retrying((url, init) => SELF.fetch(url, init));

export const { call, batch, read } = httpApi({ url: "https://halo.test", token: "token-of-the-tests" }, retryingFetch);
