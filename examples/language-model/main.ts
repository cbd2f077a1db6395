// Calls the Worker in this folder, and plays a model whose streams can be slow
// or broken.

import { once } from "node:events";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { json, text } from "node:stream/consumers";
import { connect } from "../support/connect.ts";
import {
  ADMIN,
  atOnce,
  print,
  type Reply,
  send,
  startOutage,
  startUpstream,
} from "../support/demo.ts";

const BUDGET = { limit: 10_000, windowMs: 3_600_000 };

const eventOf = (data: object) => `data: ${JSON.stringify(data)}\n\n`;
const piece = (content: string) =>
  eventOf({ choices: [{ delta: { content } }] });
const finish = (reason: string) =>
  eventOf({ choices: [{ delta: {}, finish_reason: reason }] }) +
  eventOf({ choices: [], usage: { total_tokens: 30 } });
const DONE = "data: [DONE]\n\n";
const REST = piece(" there") + finish("stop") + DONE;

/** How the model continues after its first word, by prompt. */
const ENDINGS: Record<string, (response: ServerResponse) => void> = {
  "The connection breaks": (response) => response.socket?.end(),
  "The stream closes before [DONE]": (response) => response.end(finish("stop")),
  "The model reports an error": (response) =>
    response.end(eventOf({ error: {} }) + DONE),
  "The stream is too long": (response) =>
    response.end(`: ${"x".repeat(1_000_000)}\n${REST}`),
  "The answer reaches its token limit": (response) =>
    response.end(finish("length") + DONE),
};
const REFUSED = "The model answers 500";

let calls = 0;
/** The model holds back the rest of a slow or broken answer until this resolves. */
let release = Promise.withResolvers<void>();

const upstream = await startUpstream(async (received, response) => {
  calls += 1;
  const prompt: string = Object(await json(received)).messages[0].content;
  if (prompt === REFUSED) return void response.writeHead(500).end();
  response.write(piece("Hello"));
  const ending = ENDINGS[prompt];
  if (ending !== undefined)
    return void release.promise.then(() => ending(response));
  // Divides a line between two chunks.
  response.write(REST.slice(0, 20));
  if (prompt.startsWith("Slow")) await release.promise;
  response.end(REST.slice(20));
});

const ask = (user: string, prompt: string) =>
  send(`POST /ask/${user}`, ADMIN, { prompt });

/** Returns the response as soon as it has data. */
async function begin(user: string, prompt: string): Promise<IncomingMessage> {
  const url = `${process.env.EXAMPLE_URL}/ask/${user}`;
  const sent = request(url, { method: "POST", headers: ADMIN, agent: false });
  const [response] = await once(
    sent.end(JSON.stringify({ prompt })),
    "response",
  );
  await once(response.setEncoding("utf8"), "readable");
  return response;
}

/** Lets the model continue only after its first word has arrived. */
async function askHeld(user: string, prompt: string): Promise<Reply> {
  release = Promise.withResolvers();
  const response = await begin(user, prompt);
  release.resolve();
  const { statusCode: status = 0, headers } = response;
  return { status, headers, body: await text(response) };
}

const compact = (events: string) =>
  events.replaceAll("data: ", "").replaceAll("\n\n", " ");
const summary = ({ status, body }: Reply) => `${status} ${compact(body)}`;
const distinct = (replies: readonly Reply[]) =>
  [...new Set(replies.map(summary))].join();

async function spentBy(user: string): Promise<number> {
  const { remaining } = await connect("answers").rateLimit(`tokens:${user}`, {
    ...BUDGET,
    cost: 0,
  });
  return BUDGET.limit - remaining;
}

/** Prints the calls to the model since the last report, and the user's tokens. */
async function report(user: string): Promise<void> {
  print(
    "  Calls to the model, and tokens charged",
    `${calls}, ${await spentBy(user)}`,
  );
  calls = 0;
}

const first = await begin("ada", "Slow");
print("The first caller, while the model writes", compact(first.read()));
let hasReply = false;
const waiting = atOnce(9, () =>
  ask("ada", "Slow").finally(() => {
    hasReply = true;
  }),
);
print("Another prompt does not wait", summary(await ask("ada", "Quick")));
print("9 identical prompts wait", `${!hasReply}`);
release.resolve();
print("The first caller, at the end", compact(await text(first)));
print("The 9 others", distinct(await waiting));
print("The same prompt later", summary(await ask("ada", "Slow")));
await report("ada");
print("Another user sends that prompt", summary(await ask("bob", "Slow")));
await report("bob");

release = Promise.withResolvers();
(await begin("cy", "Slow")).destroy();
const second = ask("cy", "Slow");
await ask("cy", "Quick");
release.resolve();
print("The first caller leaves, and another waits", summary(await second));
print("  Calls to the model", calls);
calls = 0;

console.log("\nEach of these is sent twice, and is never stored:");
for (const [index, prompt] of Object.keys(ENDINGS).entries()) {
  const user = `user-${index}`;
  print(
    prompt,
    distinct([await askHeld(user, prompt), await askHeld(user, prompt)]),
  );
  await report(user);
}
print(
  REFUSED,
  distinct([await ask("dee", REFUSED), await ask("dee", REFUSED)]),
);
await report("dee");

console.log("\nLimits:");
await connect("answers").rateLimit("tokens:ada", { ...BUDGET, cost: 9_000 });
print("A new prompt without enough tokens", summary(await ask("ada", "New")));
print("A stored answer is free", summary(await ask("ada", "Slow")));
print("A body of 9 kB", (await ask("ada", "x".repeat(9_000))).status);
print("No token", (await send("POST /ask/ada", {}, { prompt: "Slow" })).status);
await report("ada");

await startOutage();
print("A prompt", summary(await ask("bob", "New")));
print("  Calls to the model", calls);
upstream.stop();
