// What the token of this tab may do. A control that the token does not allow stays visible. It is disabled, with a
// reason. So users see what exists and which scope to ask for. The cluster itself checks every request
// (worker/middleware/access.ts).

import { computed, effect, signal } from "@preact/signals";
import type * as z from "zod/mini";
import type { Scope } from "../../settings/principal.ts";
import type { whoAmISchema } from "../../worker/v1/schemas/schemas.ts";
import { callJson, token } from "./api.ts";

export type WhoAmI = z.infer<typeof whoAmISchema>;

/**
 * What the cluster says about this tab's token. Undefined until the cluster has answered. Until then, every control is
 * disabled.
 */
export const me = signal<WhoAmI | undefined>(undefined);

/** The scopes that the console's controls need, and what for. No scope includes another of these. */
const USES = [
  ["read", "list and view keys"],
  ["write", "edit keys"],
  ["purge", "purge"],
  ["admin", "change the cluster"],
] as const satisfies readonly (readonly [Scope, string])[];

/** Says what the token cannot do. Undefined: it can use every control, or its scopes are unknown. */
export const restriction = computed(() => {
  const needs = USES.filter(([scope]) => lacks(scope)).map(([scope, use]) => `${scope} to ${use}`);
  if (me.value === undefined || needs.length === 0) return undefined;
  const { id, scopes } = me.value;
  const kind = may("write") || may("purge") || may("admin") ? "Limited access" : "Read only";
  return `${kind}: ${id} has the scopes ${scopes.join(", ")}. It needs ${new Intl.ListFormat("en").format(needs)}.`;
});

/** Whether the token is known to lack the scope. */
export function lacks(scope: Scope): boolean {
  return me.value !== undefined && !may(scope);
}

export function may(scope: Scope): boolean {
  return me.value?.scopes.includes(scope) === true;
}

/**
 * Why a control is disabled, for its `title`; undefined if the token has one of `scopes`. If the control has text of
 * its own, screen readers read the title after it.
 */
export function disabledReason(...scopes: readonly [Scope, ...Scope[]]): string | undefined {
  return scopes.some(may) ? undefined : `Requires the ${scopes[0]} scope.`;
}

/**
 * Returns the scopes of the token. If the token may not use the console, throws an error whose message the page shows.
 */
export async function askWhoIs(bearer: string): Promise<WhoAmI> {
  // Names no home, because signing in must work while the selected home is down.
  const found = await callJson<WhoAmI>("/v1/whoami", { token: bearer, home: null });
  if (found.scopes.includes("admin") || found.scopes.includes("observe")) return found;
  throw new Error(`The console requires the admin or observe scope. This token has: ${found.scopes.join(", ")}.`);
}

/**
 * Keeps `me` up to date. Call this once at page load. A reload keeps the token but loses its scopes, so this asks the
 * cluster for them.
 */
export function startAccess(): void {
  effect(() => {
    const bearer = token.value;
    if (bearer === undefined) me.value = undefined;
    else if (me.peek() === undefined) void ask(bearer);
  });
}

const RETRY_MS = 2_000;

async function ask(bearer: string): Promise<void> {
  try {
    const found = await callJson<WhoAmI>("/v1/whoami", { home: null });
    if (token.peek() === bearer) me.value = found;
  } catch {
    // A refused token has already ended the session. If the session goes on, the cluster did not answer, so this asks
    // again.
    if (token.peek() === bearer) setTimeout(() => void (token.peek() === bearer && ask(bearer)), RETRY_MS);
  }
}
