// The rule of quorum reads: single cases, and every state of a small model of Raft.

import { describe, expect, test } from "vitest";
import { decideQuorumRead, type QuorumAnswer, type QuorumResult } from "../../../durable/wire/quorum-read.ts";

const THREE = ["a", "b", "c"];
const NOTHING_KNOWN = () => false;

type Traits = Partial<Pick<QuorumAnswer, "lastState" | "hasLease"> & Pick<QuorumResult, "isPending" | "voters">>;

/** `log`: the term of each entry, one digit each. The result's `clockMs` is that number, and so identifies the log. */
function answer(
  member: string,
  log: string,
  { isPending = false, voters = THREE, ...rest }: Traits = {},
): QuorumAnswer {
  const from = { shard: 0, replica: 0, role: "follower", term: 0, index: 0 } as const;
  const result = { items: [], isPending, voters, clockMs: Number(log), from };
  const last = { index: log.length, term: Number(log.at(-1) ?? 0) };
  return { status: "ok", member, last, result, askLeaderMs: 0, role: "follower", term: 0, ...rest };
}

/** The log whose result is returned. */
function decided(answers: readonly QuorumAnswer[], isAcknowledged = NOTHING_KNOWN): string | undefined {
  const clockMs = decideQuorumRead(answers, isAcknowledged)?.result.clockMs;
  return clockMs === 0 ? "" : clockMs?.toString();
}

const withoutResult = (one: QuorumAnswer): QuorumAnswer => ({ ...one, result: undefined });
const PENDING = { isPending: true };
const RELEASED = { isPending: true, lastState: "released" } as const;
const FIVE = { voters: [...THREE, "d", "e"] };

describe("the rule", () => {
  test.each<[string, readonly QuorumAnswer[], string | undefined]>([
    ["a minority proves nothing", [answer("a", "1", { lastState: "committed" })], undefined],
    ["a sole voter is a majority", [answer("a", "1", { voters: ["a"], ...RELEASED })], "1"],
    ["a lease needs no majority", [answer("a", "1", { hasLease: true })], "1"],
    ["the longer log counts", [answer("a", "1"), answer("b", "11")], "11"],
    ["a later term counts before length", [answer("a", "111"), answer("b", "12")], "12"],
    ["an older log cannot replace a missing result", [answer("a", "1"), withoutResult(answer("b", "11"))], undefined],
    ["an answer without a result completes a majority", [answer("a", "11"), withoutResult(answer("b", "1"))], "11"],
    ["a change at one replica is not shown", [answer("a", "11", RELEASED), answer("b", "1")], undefined],
    ["the other two can outvote it", [answer("a", "11", RELEASED), answer("b", "1"), answer("c", "1")], "1"],
    [
      "a change that a majority has released is shown",
      [answer("a", "11", RELEASED), answer("b", "11", RELEASED)],
      "11",
    ],
    ["merely holding it is not enough", [answer("a", "11", RELEASED), answer("b", "11", PENDING)], undefined],
    [
      "another replica may know that it is committed",
      [answer("a", "11", PENDING), withoutResult(answer("b", "11", { lastState: "committed" }))],
      "11",
    ],
    [
      "but not by an earlier entry",
      [answer("a", "11", PENDING), answer("b", "1", { lastState: "committed" })],
      undefined,
    ],
    ["a former voter does not count", [answer("a", "11", { voters: ["a", "c", "d"] }), answer("b", "1")], undefined],
    ["two of five are a minority", [answer("a", "11", FIVE), answer("b", "1")], undefined],
    ["three of five are a majority", [answer("a", "11", FIVE), answer("b", "1"), answer("e", "1")], "11"],
  ])("%s", (_, answers, expected) => {
    expect(decided(answers)).toBe(expected);
    expect(decided(answers.toReversed())).toBe(expected);
  });

  test("accepts a change that the edge knows to be committed, but still needs a majority", () => {
    expect(decided([answer("a", "11", PENDING), answer("b", "1")], () => true)).toBe("11");
    expect(decided([answer("a", "11", PENDING)], () => true)).toBeUndefined();
  });

  test("names the last entry only if it is proven", () => {
    const committedBy = (other: QuorumAnswer) =>
      decideQuorumRead([answer("a", "12", { lastState: "released" }), other], NOTHING_KNOWN)?.committed;
    expect(committedBy(answer("b", "12", { lastState: "released" }))).toEqual({ index: 2, term: 2 });
    expect(committedBy(answer("b", "1"))).toBeUndefined();
  });
});

const TERMS_MAX = 4;
const ENTRIES_MAX = 2;

interface Node {
  readonly term: number;
  readonly log: string;
  readonly leads: boolean;
  /** Whether it received its last entry in that entry's own term. */
  readonly isInTerm: boolean;
}

/** `fixed`: the longest log that a leader may have acknowledged, or that a read has shown. */
interface State {
  readonly nodes: readonly Node[];
  readonly fixed: string;
}

const isNewer = (one: string, other: string) =>
  (Number(one.at(-1) ?? 0) - Number(other.at(-1) ?? 0) || one.length - other.length) > 0;

/** The follower after it has taken `log` from a leader of `term`. */
function followed(node: Node, term: number, log: string): Node {
  if (node.log.startsWith(log)) return { ...node, term, leads: false };
  return { term, log, leads: false, isInTerm: log.endsWith(String(term)) };
}

/** What two of the nodes can do. A leader may also send an entry and crash before it has stored it. */
function* stepsOf(one: Node, other: Node): Generator<[Node, Node]> {
  const term = Math.max(one.term, other.term) + 1;
  if (term <= TERMS_MAX && !isNewer(other.log, one.log)) {
    yield [
      { ...one, term, leads: true },
      { ...other, term, leads: false },
    ];
  }
  if (!one.leads) return;
  const longer = one.log.length < ENTRIES_MAX ? one.log + one.term : undefined;
  if (longer !== undefined) yield [{ ...one, log: longer, isInTerm: true }, other];
  if (other.term > one.term) return;
  if (longer !== undefined) yield [{ ...one, leads: false }, followed(other, one.term, longer)];
  for (let end = 0; end <= one.log.length; end++) yield [one, followed(other, one.term, one.log.slice(0, end))];
}

/** Explores all states in which every entry changes the key. Returns the violations, and how often a read succeeded. */
function explore(isReleased: (node: Node) => boolean) {
  const empty: Node = { term: 0, log: "", leads: false, isInTerm: false };
  const open: State[] = [{ nodes: [empty, empty, empty], fixed: "" }];
  const seen = new Set<string>();
  const violations = new Set<string>();
  let reads = 0;
  for (let state = open.pop(); state !== undefined; state = open.pop()) {
    const { nodes } = state;
    let { fixed } = state;
    const name = `${nodes.map((node) => Object.values(node).join()).sort()} ${fixed}`;
    if (seen.has(name)) continue;
    seen.add(name);
    for (const { leads, log, term } of nodes) {
      const holders = nodes.filter((node) => node.term === term && node.log.startsWith(log));
      if (leads && log.endsWith(String(term)) && holders.length >= 2 && log.length > fixed.length) fixed = log;
    }
    const answers = nodes.map((node, at) =>
      answer(THREE[at] ?? "", node.log, { isPending: node.log !== "", ...(isReleased(node) ? RELEASED : {}) }),
    );
    // Each subset of the answers; an absent index leaves none out.
    for (const subset of [-1, 0, 1, 2].flatMap((at) => [
      answers.filter((_, n) => n !== at),
      answers.slice(at, at + 1),
    ])) {
      const shown = decided(subset);
      if (shown === undefined) continue;
      reads++;
      if (!shown.startsWith(fixed)) violations.add("a read misses what was acknowledged or shown");
      else fixed = shown;
    }
    for (const [at, one] of nodes.entries()) {
      for (const [to, other] of nodes.entries()) {
        for (const [first, second] of at === to ? [] : stepsOf(one, other)) {
          if (first.term > one.term && !first.log.startsWith(fixed))
            violations.add("a new leader lacks what was shown");
          else open.push({ nodes: nodes.with(at, first).with(to, second), fixed });
        }
      }
    }
  }
  return { violations: [...violations], reads };
}

describe(`in every state of three voters, ${TERMS_MAX} terms and ${ENTRIES_MAX} entries`, () => {
  test("a read includes all that was acknowledged or shown before, and no later leader lacks what it shows", () => {
    const { violations, reads } = explore(({ isInTerm }) => isInTerm);
    expect(violations).toEqual([]);
    expect(reads).toBeGreaterThan(1_000);
  });

  test("counting replicas that received the entry in a later term would lose it (Raft, figure 8)", () => {
    expect(explore(() => true).violations).toContain("a new leader lacks what was shown");
  });
});
