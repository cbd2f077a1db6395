// The steps that are possible in a state. A message may be delivered at any later step, or never.

import type { MembershipChange } from "../../../../durable/raft/log/membership.ts";
import type { Message } from "../../../../durable/raft/message.ts";
import type { Input, View } from "./core-adapter.ts";
import type { Group } from "./group.ts";

/** The kinds of steps of which a path may have only some. `crash` includes lost writes. */
export type Limited =
  | "request"
  | "write"
  | "timeout"
  | "election"
  | "crash"
  | "drop"
  | "change"
  | "slowRead"
  | "diskLoss";

/** Enough timeouts for a lease to end, and for both rounds of an election. */
const ELECTION_TIMEOUTS_MAX = 4;

export interface Rules {
  /**
   * `message`: a step delivers one message, in any order. `exchange`: a step delivers all messages between two replicas,
   * with their replies. That leaves out some orders. With whole elections as steps, it reaches several terms.
   */
  readonly delivery: "message" | "exchange";
  /** The changes that a leader may begin, in any order. */
  readonly changes?: readonly MembershipChange[];
}

export interface Step {
  readonly name: string;
  readonly uses: readonly Limited[];
  /** Changes the group. Returns false if the step is impossible. */
  readonly run: (group: Group) => boolean | undefined;
}

/** A step that is one turn of a replica. `inputOf` may change the group. */
interface Turn extends Pick<Step, "name" | "uses"> {
  readonly id: string;
  readonly inputOf: (group: Group) => Input;
}

export function stepsOf(group: Group, { delivery, changes = [] }: Rules): readonly Step[] {
  const { messages, views } = group;
  const turns = views.flatMap((view) => turnsOf(view, changes));
  const deliveries = messages.map(deliveryOf);
  return [
    ...(delivery === "message" ? deliveries.map(completed) : exchangesOf(group)),
    ...turns.map(completed),
    ...views.flatMap((candidate) => electionsOf(candidate, views)),
    ...messages.filter(({ kind }) => !kind.endsWith("_reply")).map(dropOf),
    ...[...deliveries, ...turns].map(withLostWrite),
    ...views.flatMap(faultsAndReadsOf),
  ];
}

function turnsOf({ id, deadlineMs, isLeader, redirect }: View, changes: readonly MembershipChange[]): readonly Turn[] {
  const turns: Turn[] = [];
  const add = (what: string, uses: Limited, inputOf: Turn["inputOf"]) =>
    turns.push({ id, name: `${id} ${what}`, uses: [uses], inputOf });
  if (Number.isFinite(deadlineMs)) {
    add("times out", "timeout", (group) => {
      group.advanceTo(deadlineMs);
      return { kind: "timeout" };
    });
  }
  if (isLeader) {
    add("proposes a write", "write", (group) => group.newWrite());
    for (const change of changes)
      add(`begins to ${change.kind} ${change.id}`, "change", () => ({ kind: "change", change }));
  } else if (redirect === undefined)
    add("gets a request", "request", () => ({ kind: "request", hasTriedLeader: false }));
  else
    add(`hears that a client has tried ${redirect} in vain`, "request", () => ({
      kind: "request",
      hasTriedLeader: true,
    }));
  return turns;
}

function deliveryOf(message: Message): Turn {
  const { to } = message;
  return { id: to, name: `${to} receives ${nameOf(message)}`, uses: [], inputOf: (group) => group.take(message) };
}

function exchangesOf({ messages }: Group): readonly Step[] {
  const pairs = new Set(messages.map(({ from, to }) => [from, to].sort().join(" and ")));
  return [...pairs].map((pair) => ({
    name: `${pair} exchange all messages`,
    uses: [],
    run: (group) => void group.exchange(pair.split(" and ")),
  }));
}

/** Whole elections, each without one other replica. The winner's appends are still under way afterwards. */
function electionsOf({ id, voters }: View, views: readonly View[]): readonly Step[] {
  if (!voters.includes(id)) return [];
  const ids = views.map((view) => view.id);
  return ids
    .filter((absent) => absent !== id)
    .map((absent) => {
      const present = ids.filter((other) => other !== absent);
      return {
        name: `${id} is elected without ${absent}`,
        uses: ["election"],
        run: (group) => elect(group, id, present),
      };
    });
}

function elect(group: Group, id: string, present: readonly string[]): boolean {
  if (group.view(id).isLeader) return false;
  for (let timeouts = 0; timeouts <= ELECTION_TIMEOUTS_MAX; timeouts++) {
    if (timeouts > 0 && Number.isFinite(group.view(id).deadlineMs)) {
      group.advanceTo(group.view(id).deadlineMs);
      group.turn(id, { kind: "timeout" });
    } else group.turn(id, { kind: "request", hasTriedLeader: true });
    group.exchange(present, ({ kind }) => kind.includes("vote"));
    if (group.view(id).isLeader) return true;
  }
  return false;
}

function completed({ id, name, uses, inputOf }: Turn): Step {
  return { name, uses, run: (group) => void group.turn(id, inputOf(group)) };
}

function withLostWrite({ id, name, uses, inputOf }: Turn): Step {
  return {
    name: `${name}: its messages leave, and a crash loses its write`,
    uses: [...uses, "crash"],
    run: (group) => group.turnWithLostWrite(id, inputOf(group)),
  };
}

/** The sender learns of this loss. */
function dropOf(message: Message): Step {
  const run = (group: Group): undefined => {
    group.take(message);
    group.turn(message.from, { kind: "unreachable", member: message.to });
  };
  return { name: `the call to ${message.to} with ${nameOf(message)} fails`, uses: ["drop"], run };
}

function faultsAndReadsOf({ id, disk, voters }: View): readonly Step[] {
  return [
    { name: `${id} restarts`, uses: ["crash"], run: (group) => !group.hasJustStarted(id) && void group.restart(id) },
    {
      name: `${id} is the first to answer a slow quorum read`,
      uses: ["slowRead"],
      run: (group) => voters.includes(id) && void group.beginSlowRead(id),
    },
    // Raft does not survive this. It shows that the search can fail.
    {
      name: `${id} restarts without its last entry`,
      uses: ["diskLoss"],
      run: (group) => void group.restart(id, { ...disk, log: disk.log.slice(0, -1) }),
    },
  ];
}

function nameOf(message: Message): string {
  const { kind, from, term } = message;
  const entries = message.kind === "append" ? `, entries [${message.entries.map(({ index }) => index)}]` : "";
  const refusal = ("granted" in message && !message.granted) || ("success" in message && !message.success);
  return `${kind} of ${from} (term ${term}${entries}${refusal ? ", refused" : ""})`;
}
