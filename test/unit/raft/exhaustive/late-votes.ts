// States in which a round of votes has ended, while a vote that would have won it is still under way.

import type { Message } from "../../../../durable/raft/message.ts";
import type { Group } from "./group.ts";

const REQUEST = { kind: "request", hasTriedLeader: true } as const;

/** The last leader has asked one voter. It has heard nothing, and has quiesced again. */
export function withLateQuiescentVote(group: Group): void {
  group.turn("a", { ...REQUEST, hasTriedLeader: false });
  group.exchange(["a", "b", "c"], ({ kind }) => kind === "vote");
  while (group.view("a").isCandidate) timeOut(group, "a");
  lose(group, ({ kind }) => kind !== "vote_reply");
}

/** Only the leader has the last entry. It has refused `b` its vote, and `b` has given up waiting for that of `c`. */
export function withLateVote(group: Group): void {
  group.turn("a", group.newWrite());
  lose(group, () => true);
  group.turn("b", REQUEST);
  while (!group.view("b").isCandidate) {
    timeOut(group, "b");
    group.exchange(["b", "c"], ({ kind }) => kind.startsWith("pre_vote"));
  }
  lose(group, ({ kind }) => kind !== "vote");
  group.exchange(["b", "c"], ({ kind }) => kind === "vote");
  group.exchange(["a", "b"]);
  while (group.view("b").isCandidate) timeOut(group, "b");
}

function timeOut(group: Group, id: string): void {
  group.advanceTo(group.view(id).deadlineMs);
  group.turn(id, { kind: "timeout" });
}

function lose(group: Group, isLost: (message: Message) => boolean): void {
  for (const message of group.messages.filter(isLost)) group.take(message);
}
