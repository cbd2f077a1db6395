// The Durable Object classes that a Worker exports. Besides these, worker/ imports only durable/wire/.

import { Directory as BareDirectory } from "./directory/directory.ts";
import { withErrorBoundary } from "./error-boundary.ts";
import { replicaErrorContext } from "./object/error-context.ts";
import { ReplicaObject as BareReplica } from "./object/replica-object.ts";
import { isScratchName } from "./wire/probe.ts";
import { EDGE_CALLS } from "./wire/protocol.ts";

export const Directory = /* @__PURE__ */ withErrorBoundary(BareDirectory, ({ method }) => ({
  operation: `directory.${method}`,
}));

export const ReplicaObject = /* @__PURE__ */ withErrorBoundary(BareReplica, ({ object, method, args: [first] }) => {
  // `ask` carries all calls of an edge, and its first argument says which.
  const operation = (method === "ask" && EDGE_CALLS.find((call) => call === first)) || method;
  const name = object === undefined ? (first as DurableObjectState).id.name : BareReplica.nameOf(object);
  return { ...replicaErrorContext(operation, name), keepsMessage: isScratchName(name) };
});
