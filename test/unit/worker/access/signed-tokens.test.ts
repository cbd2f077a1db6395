// Signed tokens through the edge: which are accepted, how long, and known attacks on them.

import { createHmac, generateKeyPairSync } from "node:crypto";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { describe, expect, test } from "vitest";
import { signUrl } from "../../../../client/signing.ts";
import { CachePool } from "../../../../common/cache-pool.ts";
import { SIGNING_KEY_CHARS_MIN } from "../../../../settings/access.ts";
import { readSetting } from "../../../../settings/read.ts";
import { createSignedTokens, SIGNED_TOKEN_SECONDS_MAX } from "../../../../worker/auth/signed-tokens.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { from, readOk, stored } from "../fake-world.ts";
import { bearer, OTHER_SIGNING_KEY, SIGNING_KEY, scoped, signed, tokensVariable } from "./tokens.ts";

/** The fake clock starts at 1,000 s. */
const NOW_S = 1_000;
const SOON = NOW_S + 60;

function edge(variables: Record<string, string> = {}) {
  const made = setUp({ HALO_SIGNING_KEY: SIGNING_KEY, ...variables });
  made.port.onRead = () => readOk(from(0));
  made.port.onWrite = () => stored(from(0));
  const read = (token: string, key = "k", headers = {}) =>
    made.call("GET", `/v1/kv/${key}`, { ...bearer(token), ...headers });
  return { ...made, read };
}

const part = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");

describe("a signed token", () => {
  test("has the permissions in its claims: scopes, namespaces and prefixes", async () => {
    const { call, read } = edge();
    const token = await signed({ scope: "read", ns: ["users"], prefix: ["7/"] }, SOON);
    expect((await read(token, "7/name", { "Halo-Namespace": "users" })).status).toBe(404);
    for (const reply of [
      await read(token, "8/name", { "Halo-Namespace": "users" }),
      await read(token, "7/name"),
      await call("PUT", "/v1/kv/7/name", { ...bearer(token), "Halo-Namespace": "users" }, "v"),
    ]) {
      expect((await problemOf(reply)).type).toBe("/problems/forbidden");
    }
  });

  test("expires at its time, even if its signature is remembered", async () => {
    const { clock, read } = edge();
    const token = await signed({ scope: "read" }, SOON);
    for (let round = 0; round < 2; round++) expect((await read(token)).status).toBe(404);
    clock.nowMs = SOON * 1_000;
    expect(await problemOf(await read(token))).toMatchObject({ status: 401, detail: "the token has expired" });
  });

  test("must expire, within a day", async () => {
    const { read } = edge();
    for (const exp of [undefined, NOW_S + SIGNED_TOKEN_SECONDS_MAX + 6]) {
      const problem = await problemOf(await read(await signed({ scope: "read" }, exp)));
      expect([problem.status, problem.detail.startsWith("exp: ")]).toEqual([401, true]);
    }
    expect((await read(await signed({ scope: "read" }, NOW_S + SIGNED_TOKEN_SECONDS_MAX))).status).toBe(404);
  });

  test("is not valid before its `nbf`", async () => {
    const { read } = edge();
    const problem = await problemOf(await read(await signed({ scope: "read", nbf: SOON }, SOON + 1)));
    expect(problem).toMatchObject({ status: 401 });
  });

  test("may come from a signer whose clock is five seconds ahead, and no more", async () => {
    const { clock, read } = edge();
    const statusOf = async (claims: object, exp = SOON) =>
      (await read(await signed({ scope: "read", ...claims }, exp))).status;
    clock.nowMs = NOW_S * 1_000 + 500;
    for (const [signerS, status] of [
      [NOW_S + 5, 404],
      [NOW_S + 5.5, 404],
      [NOW_S + 5.75, 401],
    ] as const) {
      expect(await statusOf({ nbf: signerS, iat: signerS })).toBe(status);
      expect(await statusOf({}, signerS + SIGNED_TOKEN_SECONDS_MAX)).toBe(status);
    }
    expect(await statusOf({ nbf: "now" })).toBe(401);
  });

  test.each([SOON, SOON + 0.5])("gets no extra time after its expiry at %d, remembered or not", async (exp) => {
    const [first, second] = [edge(), edge()];
    const token = await signed({ scope: "read" }, exp);
    first.clock.nowMs = exp * 1_000 - 1;
    expect((await first.read(token)).status).toBe(404);
    for (const { clock, read } of [first, second]) {
      clock.nowMs = exp * 1_000;
      expect(await problemOf(await read(token))).toMatchObject({ status: 401, detail: "the token has expired" });
    }
  });

  test("of another key is refused; of the previous key, it is valid until that key is removed", async () => {
    const old = await signed({ scope: "read" }, SOON, OTHER_SIGNING_KEY);
    expect((await edge().read(old)).status).toBe(401);
    expect((await edge({ HALO_SIGNING_KEY_PREVIOUS: OTHER_SIGNING_KEY }).read(old)).status).toBe(404);
  });

  test("that was altered is refused, in whichever part", async () => {
    const { read } = edge();
    const [header = "", , signature = ""] = (await signed({ scope: "read" }, SOON)).split(".");
    const altered = `${header}.${part({ scope: "admin", exp: SOON })}.${signature}`;
    expect((await read(altered)).status).toBe(401);
    expect((await read(`${header}..${signature}`)).status).toBe(401);
  });

  test("without an algorithm, or with another one than the key's, is refused", async () => {
    const claims = part({ scope: "read", exp: SOON });
    // Signed with the deployment's own secret, but with another algorithm than its key has.
    const stronger = new SignJWT({ scope: "read" }).setProtectedHeader({ alg: "HS512" }).setExpirationTime(SOON);
    const signature512 = await stronger.sign(new TextEncoder().encode(SIGNING_KEY));
    expect((await edge().read(signature512)).status).toBe(401);
    for (const alg of ["none", "None", "HS512", "RS256", "EdDSA"]) {
      const text = `${part({ alg })}.${claims}`;
      for (const signature of ["", createHmac("sha256", SIGNING_KEY).update(text).digest("base64url")]) {
        expect([alg, (await edge().read(`${text}.${signature}`)).status]).toEqual([alg, 401]);
      }
    }
  });

  test("signed with the public key as if it were a secret is refused", async () => {
    const { publicKey, privateKey } = await generateKeyPair("EdDSA", { extractable: true });
    const jwk = JSON.stringify(await exportJWK(publicKey));
    const { read } = edge({ HALO_SIGNING_KEY: jwk });
    const good = await new SignJWT({ scope: "read" })
      .setProtectedHeader({ alg: "EdDSA" })
      .setExpirationTime(SOON)
      .sign(privateKey);
    expect((await read(good)).status).toBe(404);
    for (const secret of [jwk, (await exportJWK(publicKey)).x ?? ""]) {
      expect((await read(await signed({ scope: "read" }, SOON, secret))).status).toBe(401);
    }
  });

  test("with invalid claims is refused, with the reason", async () => {
    const { read } = edge();
    for (const [claims, detail] of [
      [{}, /^scope: /],
      [{ scope: "" }, /^scope: /],
      [{ scope: "read everything" }, /^scope\.1: /],
      [{ scope: "read", ns: "users" }, /^ns: /],
      [{ scope: "read", prefix: [] }, /^prefix: /],
      [{ scope: "admin", prefix: ["a/"] }, /admin and observe are of the whole cluster/],
      [{ scope: "read", sub: "a b" }, /^sub: /],
      [{ scope: "read", aud: "another-cluster" }, /^aud: /],
      // Limits under names that Halo does not know. If it ignored them, the bearer would get more rights than the
      // signer meant.
      [{ scope: "read", namespaces: ["users"] }, /"namespaces"/],
      [{ scope: "read", prefixes: ["7/"] }, /^the claims of a token are scope, ns, prefix, .*"prefixes"/],
      [{ scope: "read", ratePerSecond: 5 }, /"ratePerSecond"/],
    ] as const) {
      const problem = await problemOf(await read(await signed(claims, SOON)));
      expect([problem.status, problem.detail]).toEqual([401, expect.stringMatching(detail)]);
    }
    const registered = { aud: ["test", "other"], iss: "login.example", jti: "4711", iat: NOW_S, nbf: NOW_S };
    expect((await read(await signed({ scope: "read", ...registered }, SOON))).status).toBe(404);
  });

  test("with an audience is accepted only if that is the cluster's whole name, or a list that has it", async () => {
    const { read } = edge();
    const readFor = async (aud: unknown) => await read(await signed({ scope: "read", aud }, SOON));
    for (const aud of ["test", ["test"], ["test-staging", "test"]])
      expect((await readFor(aud)).status, JSON.stringify(aud)).toBe(404);
    const similar = ["test-staging", "latest", "other test", "other,test", "tes", "TEST", ""];
    for (const aud of [...similar, ...similar.map((name) => [name]), [], ["te", "st"], [["test"]], null, 7, {}]) {
      const reply = await readFor(aud);
      expect(reply.status, JSON.stringify(aud)).toBe(401);
      expect((await problemOf(reply)).detail).toMatch(/^aud: /);
    }
  });

  test("may have the scope admin, and appears in audit events by its subject", async () => {
    const { call, audited } = edge();
    const token = await signed({ scope: "admin", sub: "ops-7" }, SOON);
    const reply = await call("POST", "/admin/v1/topology", bearer(token), '{"kind":"resize","shards":1,"epoch":0}');
    expect(reply.status).toBe(409);
    expect(audited).toMatchObject([
      { principal: "signed:ops-7", action: "topology.change", outcome: "nothing-to-change" },
    ]);
  });

  test("is refused if no signing key is set", async () => {
    const { read } = edge({ HALO_SIGNING_KEY: "", HALO_SIGNING_KEY_PREVIOUS: SIGNING_KEY });
    expect((await read(await signed({ scope: "read" }, SOON))).status).toBe(401);
  });

  test("is not compared with tokens of another form, nor they with it", async () => {
    const token = scoped("a", { scopes: ["read"] });
    const { read } = edge(tokensVariable(token));
    expect((await read(token.token)).status).toBe(404);
    expect((await read("a.b.c")).status).toBe(401);
    expect((await read(`${"a".repeat(9_000)}.b.c`)).status).toBe(401);
  });
});

test("a signature is checked once, and remembered by digest until the token ends", async () => {
  let nowMs = NOW_S * 1_000;
  const keys = [{ algorithm: "HS256", secret: SIGNING_KEY }] as const;
  const verify = createSignedTokens({
    keys,
    cluster: "test",
    namespaces: new Map(),
    pool: new CachePool(100_000),
    now: () => nowMs,
  });
  const token = await signed({ scope: "read" }, SOON);
  const [first, second] = [await verify(token), await verify(token)];
  if (!first.ok || !second.ok) throw new Error("expected both to be good");
  expect(second.value).toBe(first.value);
  nowMs = SOON * 1_000;
  expect((await verify(token)).ok).toBe(false);
});

describe("HALO_SIGNING_KEY", () => {
  test.each([
    ["too short", "x".repeat(SIGNING_KEY_CHARS_MIN - 1)],
    ["with a space", `${"x".repeat(40)} ${"x".repeat(40)}`],
    ["a JWK that is none", "{"],
    ["a JWK of another kind", JSON.stringify({ kty: "RSA", n: "secret-part", e: "AQAB" })],
    ["a private JWK", JSON.stringify({ kty: "OKP", crv: "Ed25519", x: "x".repeat(43), d: "secret-part" })],
  ])("%s closes the deployment with a line that repeats none of it", (_name, key) => {
    const result = readSetting("HALO_SIGNING_KEY", key);
    if (result.ok) throw new Error("expected a problem");
    expect(result.problem).toMatch(/^HALO_SIGNING_KEY is invalid: expected /);
    expect(result.problem).not.toMatch(/xxx|secret-part/);
  });

  const jwk = { kty: "OKP", crv: "Ed25519", x: "x".repeat(43) };
  const text = JSON.stringify(jwk);
  const pem = `${generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "pem" })}`;
  const MISTAKES = {
    "a key in quotes": [
      ...["'", '"', "`", "''", '\\"'].map((quote) => `${quote}${text}${quote}`),
      `“${text}”`,
      `\ufeff '${text}'\r\n`,
      JSON.stringify(text),
      JSON.stringify(JSON.stringify(text)),
      `'${text.replaceAll('"', "")}'`,
      `'${JSON.stringify(jwk, undefined, 2)}'`,
      `'${JSON.stringify({ n: "x".repeat(43), e: "AQAB", kty: "RSA" })}'`,
    ],
    "a list of keys": [
      `[${text}]`,
      `'[${text},${text}]'`,
      JSON.stringify([text]),
      `${text},${text}`,
      `'${text}','${text}'`,
      `{"keys":[${text}]}`,
      `'{"keys":[${text}]}'`,
    ],
    "a key in PEM format": [
      pem,
      `'${pem}'`,
      JSON.stringify(pem),
      pem.replace(/\s/g, ""),
      pem.split("\n")[1] ?? "",
      btoa(pem),
      ...[generateKeyPairSync("ec", { namedCurve: "P-256" }), generateKeyPairSync("rsa", { modulusLength: 1_024 })].map(
        ({ publicKey }) => publicKey.export({ type: "spki", format: "der" }).toString("base64"),
      ),
      `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"A".repeat(43)}`,
    ],
    "a key that is encoded, escaped or surrounded by other text": [
      text.replaceAll('"', '\\"'),
      `HALO_SIGNING_KEY=${text}`,
      `${SIGNING_KEY},${text}`,
      encodeURIComponent(text),
      btoa(text),
    ],
  };

  test.each(Object.entries(MISTAKES))("that is %s is refused with that cause", (cause, keys) => {
    const expected = "expected one Ed25519 public key as a JWK in plain JSON, without quotes around it";
    for (const name of ["HALO_SIGNING_KEY", "HALO_SIGNING_KEY_PREVIOUS"] as const)
      for (const key of keys)
        expect(readSetting(name, key), key).toEqual({ ok: false, problem: `${name}: it is ${cause}; ${expected}` });
  });

  test("that is a JWK stays one with whitespace or a byte order mark around it, or as a table", () => {
    for (const key of [
      `\ufeff${text}\r\n`,
      ` \t${JSON.stringify(jwk, undefined, 2)} `,
      { ...jwk, key_ops: ["verify"] },
    ])
      expect(readSetting("HALO_SIGNING_KEY", key)).toEqual({ ok: true, value: { algorithm: "EdDSA", jwk } });
  });

  test("that is a secret may have punctuation anywhere, and the letters of a JWK's names", () => {
    const random = "q7Zk1+kty/crvOKP9fE2eyJx0aLm4uVb8=";
    for (const [start, end] of ["''", '""', "``", "[]", "()", "--", "\\,", ",}"])
      for (const secret of [`${start}${random}`, `${start}${random}${end}`, `${start}{${random}:${end}`])
        expect(readSetting("HALO_SIGNING_KEY", secret)).toEqual({ ok: true, value: { algorithm: "HS256", secret } });
  });

  test("that is a public key, in any form, is refused by signUrl too", async () => {
    const url = { origin: "https://halo.test", method: "GET", key: "k", expiresAt: 1_800_000_000_000 } as const;
    for (const signingKey of [text, ...Object.values(MISTAKES).flat()])
      await expect(signUrl({ ...url, signingKey })).rejects.toMatchObject({
        name: "HaloInvalidRequestError",
        detail: expect.stringMatching(
          /^signingKey is a (JWK|PEM) key, which cannot sign URLs: expected an HS256 secret$/,
        ),
      });
  });
});
