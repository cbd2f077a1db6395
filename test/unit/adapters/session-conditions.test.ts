// The conditional writes of Better Auth's sessions. In each test, another request writes a key between a read of that key
// and the write that depends on it.

import { expect, onTestFinished, test } from "vitest";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { SESSION_LIST } from "../../../client/adapters/better-auth-sessions.ts";
import { Halo } from "../../../client/index.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";

const LIST = `${SESSION_LIST}ada`;
const TTL_SECONDS = 60;

const sessionOf = (token: string) => JSON.stringify({ session: { token, userId: "ada" }, user: {} });

function requestOn(halo: Halo) {
  const storage = haloStorage(halo);
  const list = (token: string) =>
    storage.set(LIST, JSON.stringify([{ token, expiresAt: Date.now() + TTL_SECONDS * 1_000 }]), TTL_SECONDS);
  const store = (token: string) => storage.set(token, sessionOf(token), TTL_SECONDS);
  return {
    list,
    store,
    read: storage.get,
    signIn: (token: string) => list(token).then(() => store(token)),
    signOut: storage.delete,
    listed: async () => JSON.parse((await storage.get(LIST)) ?? "[]").map(({ token }: { token: string }) => token),
  };
}

/** Returns two requests. `meanwhile` runs just before the first write of `slow` with this method. */
function overlapping(method: "PUT" | "DELETE", meanwhile: (other: ReturnType<typeof requestOn>) => Promise<unknown>) {
  const halo = createTestHalo();
  const other = requestOn(halo);
  let hasOverlapped = false;
  onTestFinished(() => expect(hasOverlapped).toBe(true));
  async function request(sent: HaloRequest) {
    if (sent.method === method && !hasOverlapped) {
      hasOverlapped = true;
      await meanwhile(other);
    }
    return await halo.binding.request(sent);
  }
  return { slow: requestOn(new Halo({ binding: { request } })), other };
}

test("race: the first list of a user does not replace the list of a simultaneous sign-in", async () => {
  const { slow, other } = overlapping("PUT", ({ signIn }) => signIn("phone"));
  await slow.signIn("laptop");
  expect((await other.listed()).sort()).toEqual(["laptop", "phone"]);
});

test("race: the sign-out of the last session does not delete a list to which a sign-in has just added", async () => {
  const { slow, other } = overlapping("DELETE", ({ signIn }) => signIn("phone"));
  await other.signIn("laptop");
  await slow.signOut("laptop");
  expect(await other.listed()).toEqual(["phone"]);
});

test("race: a refresh that lists its session again does not replace the tombstone of a sign-out", async () => {
  const { slow, other } = overlapping("PUT", ({ signOut }) => signOut("laptop"));
  await other.store("laptop");
  await slow.list("laptop");
  await slow.store("laptop");
  expect(await other.read("laptop")).toBeNull();
});

test("race: a read that marks a reserved session as skipped does not replace the session", async () => {
  const { slow, other } = overlapping("PUT", ({ store }) => store("laptop"));
  await other.list("laptop");
  await slow.read("laptop");
  expect(await other.read("laptop")).toBe(sessionOf("laptop"));
});
