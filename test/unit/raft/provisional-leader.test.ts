// The one rule that starts elections (election.ts): a follower's leader is provisional, and a caller that has tried it in
// vain makes the follower ask for pre-votes. Shown for each race, on slow links, and with a faulty rival.

import { describe, expect, test } from "vitest";
import { CAMPAIGN_PAUSE_MS, LEADER_ANSWER_MS_MIN } from "../../../durable/raft/config.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import { append, CoreGroup, type Node, only, T } from "./core-group.ts";

const FIVE = ["a", "b", "c", "d", "e"];
/** The clock of `run` advances in steps of this length. */
const STEP_MS = 5;
const SEEDS = [1, 2, 3, 4];

function vote(from: string, to: string, term: number) {
  return { v: 1, kind: "vote", from, to, term, lastIndex: 0, lastTerm: 0, transfer: false } as const;
}

/** A caller comes back to `node`, because it has tried the leader in vain. */
function report(node: Node): void {
  node.suspectLeader();
  node.tick();
}

function leaders(group: CoreGroup): readonly string[] {
  return [...group.nodes.values()].filter(({ view }) => view.role === "leader").map(({ id }) => id);
}

interface World {
  /** How long each message travels. */
  readonly delayMs: number;
  /** Seeds the random numbers of the replicas. */
  readonly seed?: number;
  /** Selects the messages that are lost without a report. */
  readonly isLost?: (message: PeerMessage) => boolean;
  /** Runs at each step. */
  readonly callers?: () => void;
  readonly until?: () => boolean;
}

/** Lets at most `ms` pass on links with a delay. */
function run(group: CoreGroup, ms: number, { delayMs, seed = 1, isLost, callers, until }: World): void {
  const dueMs = new Map<PeerMessage, number>();
  // The generator of Park and Miller.
  let random = seed * 7_919;
  for (const endMs = group.nowMs + ms; group.nowMs < endMs && until?.() !== true; group.nowMs += STEP_MS) {
    for (const node of group.nodes.values()) {
      random = (random * 48_271) % 2_147_483_647;
      node.draw = random / 2_147_483_647;
    }
    callers?.();
    for (const node of group.nodes.values()) if (node.core.status.nextDeadlineMs <= node.nowMs) node.tick();
    group.deliver((message) => {
      if (!dueMs.has(message)) dueMs.set(message, group.nowMs + delayMs);
      return isLost?.(message) === true || group.nowMs < (dueMs.get(message) ?? 0);
    });
    group.outbox = group.outbox.filter((message) => isLost?.(message) !== true);
  }
}

describe("a replica that restarts again and again", () => {
  function wake(node: Node): void {
    node.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
  }

  /** `a` has just won two elections of a quiescent group, and has been reset after each. */
  function afterReset(voters = ["a", "b", "c"]): CoreGroup {
    const group = new CoreGroup(voters, [], { quiescentRequestsMax: 1_000 });
    group.elect("a");
    group.pass(10_000);
    for (const term of [2, 3]) {
      group.node("a").restart();
      wake(group.node("a"));
      group.deliver();
      expect(group.node("a").view).toMatchObject({ role: "leader", term });
    }
    group.node("a").restart();
    return group;
  }

  test("does not win term after term, so a caller's report leads to another leader", () => {
    const group = afterReset();
    // A caller reports the term that it has learned one round trip earlier.
    let reported = 0;
    const callers = () => {
      if (group.nowMs % 50 !== 0) return;
      group.node("a").restart();
      wake(group.node("a"));
      for (const node of [group.node("b"), group.node("c")]) {
        node.act((core, nowMs) => core.suspect(reported, nowMs));
        node.tick();
      }
      reported = Math.max(group.node("b").view.term, group.node("c").view.term);
    };
    const until = () => leaders(group).some((id) => id !== "a");
    group.nowMs += 50 - (group.nowMs % 50);
    run(group, 1_000, { delayMs: 5, callers, until });
    expect(until()).toBe(true);
  });

  test.each([0, -3_600_000])("campaigns when the pause ends, if no other does (clock step: %i ms)", (stepMs) => {
    const group = afterReset();
    const node = group.node("a");
    node.clockOffsetMs = stepMs;
    node.restart();
    group.pass(node.view.config.restartPauseMs - 1);
    wake(node);
    expect(node.view).toMatchObject({ role: "follower", term: 3 });
    group.pass(1);
    expect(node.view).toMatchObject({ role: "leader", term: 4 });
  });

  test.each(["grants", "refuses"])("still pauses after it %s a vote in a later term and is reset again", (answer) => {
    const group = afterReset();
    const node = group.node("a");
    const log = answer === "grants" ? { lastIndex: 100, lastTerm: 3 } : { lastIndex: 0, lastTerm: 0 };
    node.step({ v: 1, kind: "vote", from: "b", to: "a", term: 4, ...log, transfer: false });
    node.restart();
    wake(node);
    group.pass(node.view.config.restartPauseMs - 1);
    expect(node.view.term).toBeGreaterThanOrEqual(4);
    expect(node.view.vote).not.toBe("a");
  });

  test("does not pause if it is the only voter", () => {
    const node = afterReset(["a"]).node("a");
    wake(node);
    expect(node.view).toMatchObject({ role: "leader", term: 4 });
  });
});

describe("races", () => {
  test("a candidate whose votes are slow asks again in the same term, and wins with the late replies", () => {
    const group = new CoreGroup();
    const candidate = group.node("a");
    report(candidate);
    group.deliver(({ kind }) => kind === "vote_reply");
    const late = group.take("vote_reply");
    group.nowMs = candidate.view.nextDeadlineMs;
    candidate.tick();
    expect(group.take("vote").map(({ to, term }) => `${to} ${term}`)).toEqual(["b 1", "c 1"]);
    for (const reply of late) candidate.step(reply);
    expect(candidate.view).toMatchObject({ role: "leader", term: 1 });
  });

  test("a quick refusal by a replica with a newer log does not end the wait for a distant voter", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.node("a").propose("only the leader has this");
    group.node("a").restart();
    group.outbox = [];
    // The calls of `a` fail, but it answers at once. Each message between `b` and `c` takes 60 ms.
    const isLost = ({ from, kind }: PeerMessage) => from === "a" && !kind.endsWith("_reply");
    const callers = () => {
      if (group.nowMs % 100 === 0) report(group.node("b"));
      group.deliver((message) => isLost(message) || (message.from !== "a" && message.to !== "a"));
    };
    run(group, 3_000, { delayMs: 60, isLost, callers, until: () => leaders(group).includes("b") });
    expect(group.node("b").view).toMatchObject({ role: "leader", term: 2 });
  });

  test("of two pre-candidates with equal logs, only the first in the list gets the other's pre-vote", () => {
    const group = new CoreGroup();
    for (const id of ["c", "b"]) report(group.node(id));
    group.deliver(({ kind, to }) => kind !== "pre_vote" || to === "a");
    const replies = group.take("pre_vote_reply").map(({ to, granted }) => [to, granted]);
    expect(Object.fromEntries(replies)).toEqual({ b: true, c: false });
    expect(["b", "c"].map((id) => group.node(id).view.role)).toEqual(["pre_candidate", "follower"]);
  });

  test("a replica that has withdrawn does not ask again before the replies to its last round have arrived", () => {
    const group = new CoreGroup(undefined, undefined, { roundTripMsMax: 205 });
    const callers = () => {
      for (const id of ["b", "c"]) report(group.node(id));
    };
    run(group, 305, { delayMs: 100, callers });
    expect(group.node("c").view).toMatchObject({ role: "follower", term: 1, vote: "b" });
  });

  test("on links that are slower than expected, a pre-candidate waits half as long again for the leader", () => {
    const group = new CoreGroup();
    const candidate = group.node("b");
    group.silence("a");
    report(candidate);
    group.nowMs += 260;
    group.deliver();
    group.pass(129);
    expect(candidate.view.role).toBe("pre_candidate");
    group.pass(1);
    expect(candidate.view.role).toBe("leader");
  });

  test("a pre-candidate with a majority does not withdraw for a rival whose answer is overdue", () => {
    const group = new CoreGroup();
    const candidate = group.node("b");
    group.silence("a");
    report(candidate);
    group.nowMs += 260;
    group.deliver();
    candidate.step({ v: 1, kind: "pre_vote", from: "a", to: "b", term: 1, lastIndex: 0, lastTerm: 0 });
    expect(only(group.take("pre_vote_reply")).granted).toBe(false);
    expect(candidate.view).toMatchObject({ role: "candidate", term: 1 });
  });

  test("a loser's request for a vote that arrives after the winner's first append does not redirect callers", () => {
    const voter = new CoreGroup().node("c");
    voter.step(append({ from: "a", to: "c", term: 1 }));
    voter.group.nowMs += T.leaseMs;
    voter.step(vote("b", "c", 1));
    expect(voter.view.leader).toBe("a");
    voter.step(append({ from: "a", to: "c", term: 1, sequence: 2 }));
    expect(voter.view.leader).toBe("a");
  });

  test("a replica that asked before it knew of an election follows the winner, and does not ask again", () => {
    const group = new CoreGroup();
    const late = group.node("c");
    group.cut("c");
    group.elect("a");
    group.heal();
    group.silence("a");
    report(late);
    group.deliver();
    expect(late.view).toMatchObject({ role: "follower", leader: "a", term: 1 });
    late.journal = [];
    group.pass(T.campaignMs - 1);
    expect(late.journal).toEqual([]);
  });

  test.each([
    ["waits for a silent voter, which may be a leader that lives", "silence", LEADER_ANSWER_MS_MIN],
    ["does not wait for a voter whose call has failed", "cut", 0],
  ] as const)("a pre-candidate with a majority %s", (_, fault, waitMs) => {
    const group = new CoreGroup();
    const candidate = group.node("b");
    const startMs = group.nowMs;
    group[fault]("a");
    report(candidate);
    group.deliver();
    for (let ms = 0; ms < T.campaignMs && candidate.view.role !== "leader"; ms++) group.pass(1);
    expect(group.nowMs - startMs).toBe(waitMs);
  });
});

describe("a term that is not stored", () => {
  test("a sole voter sends its learners nothing before it has stored its term", () => {
    const voter = new CoreGroup(["a"], ["b", "c"]).node("a");
    report(voter);
    expect(voter.view.role).toBe("leader");
    expect(voter.journal[0]).toBe("persist state");
    expect(voter.journal).toContain("send append b");
  });

  test.each([
    ["a sole voter", ["a"], ["b"]],
    ["a candidate", ["a", "b", "c"], []],
  ])("%s that cannot store its term tells no member of it", (_, voters, learners) => {
    const group = new CoreGroup(voters, learners);
    const faulty = group.node("a");
    faulty.refusesWrites = true;
    report(faulty);
    group.deliver();
    expect(faulty.view).toMatchObject({ isReadOnly: true, term: 1 });
    expect(faulty.journal.filter((line) => /send (vote|append)/.test(line))).toEqual([]);
  });

  test("a read-only replica names its stored term in a refusal, and no leader", () => {
    const group = new CoreGroup();
    const faulty = group.node("c");
    faulty.refusesWrites = true;
    faulty.step(vote("a", "c", 7));
    expect(faulty.view).toMatchObject({ isReadOnly: true, term: 7 });
    faulty.step({ v: 1, kind: "pre_vote", from: "b", to: "c", term: 1, lastIndex: 0, lastTerm: 0 });
    expect(only(group.outbox)).toMatchObject({ kind: "pre_vote_reply", granted: false, term: 0, leader: undefined });
  });
});

describe("reports", () => {
  test.each(["a", "b", "c"])("redirects in a cycle end in an election when the caller comes back to %s", (id) => {
    const group = new CoreGroup(undefined, undefined, { quiescentRequestsMax: 1_000 });
    const next = { a: "b", b: "c", c: "a" };
    for (const [voter, candidate] of Object.entries(next)) {
      group.node(voter).storage.saveHardState({ term: 1, vote: candidate, quiesced: true });
      group.node(voter).restart();
      expect(group.node(voter).view.leader).toBe(candidate);
    }
    report(group.node(id));
    group.deliver();
    expect(leaders(group)).toEqual([id]);
    for (const { view } of group.nodes.values()) expect(view.leader).toBe(id);
  });

  test.each([
    [3, 0],
    [3, 40],
    [5, 0],
    [5, 40],
  ])("no number of them deposes a leader that commits: %i voters, %i ms each way", (count, delayMs) => {
    const group = new CoreGroup(FIVE.slice(0, count));
    const leader = group.elect("c");
    const callers = () => {
      if (group.nowMs % 400 === 0) leader.propose("x");
      for (const node of group.nodes.values()) report(node);
    };
    run(group, 3_000, { delayMs, callers });
    expect(leader.view).toMatchObject({ role: "leader", commitIndex: 9 });
    for (const { view } of group.nodes.values()) expect(view.term).toBe(1);
  });

  test("any number of them causes at most one round of pre-votes per pause", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.pass(T.quiesceAfterMs * 2);
    const follower = group.node("b");
    follower.journal = [];
    run(group, 10 * CAMPAIGN_PAUSE_MS, { delayMs: 0, callers: () => report(follower) });
    expect(follower.journal.filter((line) => line === "send pre_vote a")).toHaveLength(10);
  });
});

describe.each([3, 5])("%i voters", (count) => {
  const voters = FIVE.slice(0, count);

  describe.each([0, 20, 100, 150])("%i ms each way", (delayMs) => {
    // The timing that durable/shard/assemble.ts derives from the distance.
    const roundTripMsMax = 2 * delayMs + STEP_MS;
    const newGroup = () =>
      new CoreGroup(voters, [], { roundTripMsMax, campaignMs: Math.max(T.campaignMs, roundTripMsMax) });

    test.each(["cut", "silence"] as const)("simultaneous candidates do not split the vote (%s leader)", (fault) => {
      for (const seed of SEEDS) {
        const group = newGroup();
        group.elect("a");
        group[fault]("a");
        group.nowMs += T.electionMinMs;
        const survivors = voters.slice(1).map((id) => group.node(id));
        const callers = () => {
          if (leaders(group).length === 1) for (const node of survivors) report(node);
        };
        run(group, 2_000, { delayMs, seed, callers });
        const winner = only(survivors.filter(({ view }) => view.role === "leader"));
        for (const { view } of survivors) expect(view, `seed ${seed}`).toMatchObject({ leader: winner.id, term: 2 });
      }
    });

    /** Callers report to all replicas until a healthy one has committed. `a` is faulty, and first in the list. */
    function expectLeaderDespiteRival(group: CoreGroup, world: Pick<World, "seed" | "isLost" | "callers">): void {
      const until = () => leaders(group).some((id) => id !== "a" && group.node(id).view.commitIndex > 0);
      const callers = () => {
        world.callers?.();
        if (group.nowMs % 100 === 0) for (const node of group.nodes.values()) report(node);
      };
      run(group, 3_000, { ...world, delayMs, callers, until });
      expect(until(), `seed ${world.seed}`).toBe(true);
    }

    test("a rival whose requests arrive, but which hears nothing, cannot prevent an election", () => {
      for (const seed of SEEDS) expectLeaderDespiteRival(newGroup(), { seed, isLost: ({ to }) => to === "a" });
    });

    test("a rival that cannot store its vote cannot prevent an election", () => {
      for (const seed of SEEDS) {
        const group = newGroup();
        const rival = group.node("a");
        rival.refusesWrites = true;
        // Each new instance campaigns again, because it does not know yet that its storage refuses writes.
        const callers = () => {
          if (rival.view.isReadOnly && group.nowMs % 500 === 0) rival.restart();
        };
        expectLeaderDespiteRival(group, { seed, callers });
      }
    });
  });
});
