// The fields that every request to a replica has.

import { defined } from "../../../client/wire/given.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { urgencyField } from "../../http/priority.ts";
import type { Route } from "../call/call-plan.ts";
import type { ClientRead } from "../operations.ts";
import type { ReplicaAddress } from "../ports.ts";

export function header(
  address: ReplicaAddress,
  route: Route,
  { urgency, countLabel }: Pick<ClientRead, "urgency" | "countLabel"> = {},
) {
  const hints = countLabel === undefined ? route.hints : { ...route.hints, countLabel };
  return defined({ v: PROTOCOL_VERSION, to: address.name, ...route, hints, ...urgencyField(urgency) });
}
