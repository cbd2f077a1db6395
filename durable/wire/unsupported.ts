// Pure. Finds what this release does not know in a request. The encoder of log entries would silently drop such a field,
// and with it, for example, the condition of a write.

import { SCOPE } from "../store/commands/purge.ts";
import { MUTATION } from "../store/commands/table.ts";
import { OPERATION } from "../store/commands/transaction.ts";
import { PROTOCOL_VERSION } from "./protocol.ts";

/** The parts of all kinds of requests that can reach the log. */
interface Request {
  readonly v: number;
  readonly mutation?: unknown;
  readonly followedBy?: unknown;
  readonly more?: readonly Pick<Request, "mutation" | "followedBy">[] | undefined;
  readonly operations?: readonly unknown[];
  readonly scopes?: readonly unknown[];
  readonly step?: { readonly kind: string; readonly transaction?: unknown };
}

/** Describes the first unknown version, kind or field. Undefined: there is none. */
export function unsupportedIn(request: Request): string | undefined {
  const { v, more, operations, scopes, step } = request;
  if (!(v >= 1 && v <= PROTOCOL_VERSION)) return `protocol version ${v}`;
  if (step !== undefined) return MUTATION.unknownIn(step.kind === "read" ? step.transaction : step);
  if (operations !== undefined) return operations.map((one) => OPERATION.unknownIn(one)).find(Boolean);
  if (scopes !== undefined) return scopes.map((one) => SCOPE.unknownIn(one)).find(Boolean);
  return unknownInMutations(request) ?? more?.map(unknownInMutations).find(Boolean);
}

function unknownInMutations({ mutation, followedBy }: Pick<Request, "mutation" | "followedBy">): string | undefined {
  return MUTATION.unknownIn(mutation) ?? MUTATION.unknownIn(followedBy);
}
