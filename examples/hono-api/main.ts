// Calls the Worker in this folder. EXAMPLE_URL is its URL.

import { visit } from "../visit.ts";

const prices = `${process.env.EXAMPLE_URL}/api/prices`;

console.log(await visit(prices));
console.log(await visit(prices));
await fetch(`${prices}/tea`, { method: "PUT", body: "300" });
console.log(await visit(prices));
