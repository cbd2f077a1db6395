// What the application in a simulated edge imports. Each isolate evaluates it, and so has its own circuit breakers and
// shared loads.

export { Hono } from "hono";
export { cache as honoCache } from "../../../client/adapters/hono.ts";
export { httpCache } from "../../../client/adapters/http.ts";
export * from "../../../client/index.ts";
export * from "../../../client/kv/index.ts";
