// Uses the Worker in this folder as Ada and as an attacker.

import { connect } from "../support/connect.ts";
import {
  atOnce,
  cookieOf,
  print,
  send,
  show,
  showStatuses,
  startOutage,
} from "../support/demo.ts";

const ada = { name: "ada", password: "correct horse" };
const login = async (headers = {}) =>
  cookieOf(await send("POST /login", headers, ada));

const signup = await send("POST /signup", {}, ada);
const first = cookieOf(signup);
show("Ada signs up", signup);
print("Her cookie", `${signup.headers["set-cookie"]}`.replace(/=[^;]*/, "=…"));
show("GET /me", await send("GET /me", first));
show(
  "GET /me with a forged cookie",
  await send("GET /me", { Cookie: `${first.Cookie}${"a".repeat(2_000)}` }),
);
show(
  "Another site posts to /logout",
  await send("POST /logout", { ...first, Origin: "https://evil.example" }),
);

const laptop = await login(first);
show("She signs in again; the old cookie", await send("GET /me", first));
await send("POST /logout", laptop, {});
show("She signs out; a copy of that cookie", await send("GET /me", laptop));

const [phone, tablet] = [await login(), await login()];
await send("POST /logout-everywhere", phone, {});
show("She signs out everywhere; her tablet", await send("GET /me", tablet));

const old = await login();
const sessions = connect("sessions");
for await (const { key } of sessions.scan())
  await sessions.set(key, { name: "ada", endsAt: Date.now() - 60_000 });
show("A session in use for over 12 hours", await send("GET /me", old));

const current = await login();
const guess = (index: number) =>
  send(
    "POST /login",
    { "CF-Connecting-IP": `192.0.2.${index}` },
    { name: "bob", password: `password${index}` },
  );
showStatuses(
  "12 guesses at one account from 12 addresses",
  await atOnce(12, guess),
);

await startOutage();
show("GET /me", await send("GET /me", current));
const logout = await send("POST /logout", current, {});
show("POST /logout", logout);
print(
  "Her cookie",
  logout.headers["set-cookie"] === undefined ? "is kept" : "is removed",
);
