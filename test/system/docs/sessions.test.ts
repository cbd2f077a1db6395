// The code of docs/use/sessions.md runs, and does what the guide says.

import * as honoCrypto from "hono/utils/crypto";
import { expect, onTestFinished, test, vi } from "vitest";
import * as client from "../../../client/index.ts";
import { createTestHalo, type TestHalo } from "../../../testing/index.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

const PAGE = "docs/use/sessions.md";
const MINUTE_MS = 60_000;

interface Session {
  readonly userId: string;
  readonly theme?: string;
}

interface Guide {
  signIn(userId: string): Promise<string>;
  readSession(id: string): Promise<Session | undefined>;
  signOut(id: string): Promise<void>;
  signOutEverywhere(userId: string): Promise<void>;
  updateSession(id: string, session: Partial<Session>): Promise<boolean>;
}

/** Runs the blocks of the guide as one program, on an empty Halo. */
async function runGuide(): Promise<Guide & { halo: TestHalo; printed: readonly unknown[] }> {
  const halo = createTestHalo();
  const printed: unknown[] = [];
  const blocks = blocksOfPage(PAGE, read(PAGE)).filter(({ language }) => language === "ts");
  const exports = "export default { signIn, readSession, signOut, signOutEverywhere, updateSession };";
  const guide = await runBlock(
    [...blocks.map(({ code }) => code), exports].join("\n"),
    { "halo-cache": client, "hono/utils/crypto": honoCrypto },
    { halo, console: { log: (value: unknown) => printed.push(value) } },
  );
  return { ...(guide as Guide), halo, printed };
}

test("the example prints what it says", async () => {
  expect((await runGuide()).printed).toEqual(["ada", undefined]);
});

test("no key reveals a cookie, and a forged cookie has no session", async () => {
  const { halo, signIn, readSession } = await runGuide();
  const id = await signIn("ada");
  const { items } = await halo.namespace("sessions").scanPage();
  expect(items.map(({ key }) => key.includes(id))).toEqual([false]);
  for (const forged of ["", "..", "a".repeat(5_000)]) expect(await readSession(forged)).toBeUndefined();
});

test("a session ends after 30 idle minutes, and after 12 hours of use", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const { signIn, readSession } = await runGuide();
  const [idle, used] = [await signIn("ada"), await signIn("ada")];
  for (let minutes = 20; minutes <= 740; minutes += 20) {
    vi.advanceTimersByTime(20 * MINUTE_MS);
    expect((await readSession(used)) !== undefined, `after ${minutes} minutes`).toBe(minutes < 720);
    if (minutes === 40) expect(await readSession(idle)).toBeUndefined();
  }
});

test.for([
  ["hashes", async (user: string) => `user:${await honoCrypto.sha256(user)}`],
  // The escapes have upper-case hex digits, so these tags are not in lower case.
  ["escapes", async (user: string) => `user:${encodeURIComponent(user.replace(/[A-Z~]/g, "~$&"))}`],
] as const)("a program that %s its tags signs out one user, also where stored tags ignore case", async ([, tagOf]) => {
  const halo = createTestHalo();
  const users = ["ada", "Ada", "~Ada", "Zoë", "zoë", "ada@example.com"];
  const keysOf = (user: string) => [`exact:${user}`, `lower:${user}`] as const;
  for (const user of users) {
    const [[exact, lower], tags] = [keysOf(user), [await tagOf(user)]];
    await halo.set(exact, 1, { tags });
    // `append` makes the value kept. Its tags still ignore case, like those that format 5 has stored.
    await halo.set(lower, 1, { tags, evictable: true });
    await halo.append(lower, "0");
  }
  for (const [at, user] of users.entries()) {
    await halo.purge({ tags: [await tagOf(user)] });
    const { items } = await halo.scanPage();
    expect(new Set(items.map(({ key }) => key))).toEqual(new Set(users.slice(at + 1).flatMap(keysOf)));
  }
});

test("a sign-out on all devices ends the sessions of ada, also an updated one, but not that of Ada", async () => {
  const { signIn, readSession, updateSession, signOutEverywhere } = await runGuide();
  const [phone, tablet, other] = [await signIn("ada"), await signIn("ada"), await signIn("Ada")];
  expect(await updateSession(tablet, { ...(await readSession(tablet)), theme: "dark" })).toBe(true);
  expect(await readSession(tablet)).toMatchObject({ theme: "dark" });
  await signOutEverywhere("ada");
  expect([await readSession(phone), await readSession(tablet)]).toEqual([undefined, undefined]);
  expect(await readSession(other)).toMatchObject({ userId: "Ada" });
});

test.for(["signOut", "signOutEverywhere"] as const)("a late update does not undo %s", async (end) => {
  const guide = await runGuide();
  const id = await guide.signIn("ada");
  const session = await guide.readSession(id);
  await guide[end](end === "signOut" ? id : "ada");
  expect(await guide.updateSession(id, { ...session, theme: "dark" })).toBe(false);
  expect(await guide.readSession(id)).toBeUndefined();
});

test("an outage does not look like a missing session, or like a sign-out", async () => {
  const { halo, signIn, readSession, signOut } = await runGuide();
  const id = await signIn("ada");
  halo.faults.unavailable();
  await expect(readSession(id)).rejects.toThrow(client.HaloError);
  await expect(signOut(id)).rejects.toThrow(client.HaloError);
  halo.faults.clear();
  expect(await readSession(id)).toMatchObject({ userId: "ada" });
});
