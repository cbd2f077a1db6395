// Signs up, uses the API and signs out, at the Worker in this folder.
// EXAMPLE_URL is its URL.

import { env } from "node:process";

const origin = env.EXAMPLE_URL ?? "";
const ada = {
  name: "Ada",
  email: "ada@example.com",
  password: "correct horse battery",
};

function post(path: string, body: object, cookie = ""): Promise<Response> {
  const headers = {
    Origin: origin,
    Cookie: cookie,
    "Content-Type": "application/json",
  };
  return fetch(`${origin}/api/auth${path}`, {
    method: "POST",
    headers,
    body: JSON.stringify(body),
  });
}

async function hello(cookie: string): Promise<string> {
  const response = await fetch(`${origin}/hello`, {
    headers: { Cookie: cookie },
  });
  return `${response.status} ${await response.text()}`;
}

const cookie =
  (await post("/sign-up/email", ada)).headers
    .getSetCookie()[0]
    ?.split(";")[0] ?? "";
const replies = await Promise.all(
  Array.from({ length: 4 }, () => hello(cookie)),
);
console.log(replies.sort().join("\n"));

await post("/sign-out", {}, cookie);
console.log(`after signing out: ${await hello(cookie)}`);

// Better Auth allows three attempts to sign in within ten seconds.
const guesses = await Promise.all(
  Array.from({ length: 10 }, () =>
    post("/sign-in/email", { ...ada, password: "guess" }),
  ),
);
console.log(
  `of 10 guesses of the password: ${guesses.filter(({ status }) => status === 429).length} refused`,
);
