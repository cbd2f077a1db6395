// A deployment with an invalid setting: which clients learn which setting it is.

import { describe, expect, test } from "vitest";
import { readSettings, SETTING_NAMES } from "../../../settings/read.ts";
import { SETTINGS, type Setting } from "../../../settings/table.ts";
import { createClosedEdge } from "../../../worker/router/misconfigured.ts";
import { problemOf, TOKEN } from "./fake-edge.ts";

async function answerTo(token: string | undefined, variables: Record<string, unknown>): Promise<string> {
  const read = readSettings(variables);
  if (read.ok) throw new Error("expected a wrong variable");
  const headers: Record<string, string> = token === undefined ? {} : { Authorization: `Bearer ${token}` };
  const reply = await createClosedEdge(
    variables,
    read.problems,
  )(new Request("https://halo.example/v1/kv/k", { headers }));
  const { status, detail } = await problemOf(reply);
  expect(status).toBe(500);
  return detail;
}

describe("a deployment with invalid settings", () => {
  const variables = { HALO_TOKEN: TOKEN, HALO_READ_REPLICAS: "weur,atlantis", HALO_LEASE_MS: "50" };

  test("names each to a caller with the root token, at the first request", async () => {
    expect(await answerTo(TOKEN, variables)).toMatch(
      /^HALO_READ_REPLICAS: "atlantis" .*; HALO_LEASE_MS is "50": expected /,
    );
  });

  test("tells other clients only that it is closed", async () => {
    for (const token of [undefined, "", "another-token-of-somebody"]) {
      expect(await answerTo(token, variables)).not.toMatch(/HALO_|atlantis|50/);
      expect(await answerTo(token, { ...variables, HALO_TOKEN: "" })).not.toMatch(/HALO_|atlantis|50/);
    }
  });

  test("reveals only the problem with the token to a client that guesses a token that is too short", async () => {
    const detail = await answerTo("x", { ...variables, HALO_TOKEN: "x" });
    expect(detail).toMatch(/^HALO_TOKEN is invalid: expected 16 .*`openssl rand -base64 32`/);
    expect(detail).not.toMatch(/atlantis|50/);
  });
});

describe("a binding of the Secrets Store", () => {
  /** As in workerd, it has no own properties, and every name but `toJSON` is a method. */
  const stub = new Proxy({}, { get: (_, name) => (name === "toJSON" ? undefined : async () => TOKEN) });
  const secrets = SETTING_NAMES.filter((name) => (SETTINGS[name] as Setting).isSecret === true);

  test.each(secrets)("is named as the problem of %s", async (name) => {
    const problem = new RegExp(`^${name} is a binding of the Secrets Store, .* secret put ${name}\`$`);
    for (const binding of [stub, { get: async () => TOKEN }])
      expect(await answerTo(TOKEN, { HALO_TOKEN: TOKEN, [name]: binding })).toMatch(problem);
  });

  test("in HALO_TOKEN is named to every caller, without the other problems", async () => {
    for (const token of [undefined, TOKEN, "{}"]) {
      const detail = await answerTo(token, { HALO_TOKEN: stub, HALO_READ_REPLICAS: "atlantis" });
      expect([detail.includes("Secrets Store"), detail.includes("atlantis")]).toEqual([true, false]);
    }
  });

  test("in another secret is hidden from a caller without the root token", async () => {
    expect(await answerTo(undefined, { HALO_TOKEN: TOKEN, HALO_SIGNING_KEY: stub })).not.toContain("HALO_");
  });

  test("is not confused with a table", () => {
    const HALO_SIGNING_KEY = { kty: "OKP", crv: "Ed25519", x: "a".repeat(43), get: "text" };
    expect(readSettings({ HALO_SIGNING_KEY, HALO_TOKENS: [], HALO_TOKEN: null }).ok).toBe(true);
  });
});
