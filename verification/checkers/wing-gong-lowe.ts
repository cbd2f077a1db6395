// Pure. Checks the linearizability of a history. It is linearizable if the operations have an order that the sequential
// model allows. In this order, each operation takes effect between its call and its return. The search is that of Wing
// and Gong, with Lowe's cache of configurations already seen (Lowe, "Testing for linearizability", 2017).

export interface TimedOperation<Op> {
  readonly op: Op;
  readonly invokedMs: number;
  /**
   * When the operation returned. Infinite if its outcome is unknown: it may take effect at any later time, or never.
   */
  readonly returnedMs: number;
  /**
   * A guess at when the operation took effect, such as its log index. Among overlapping operations, the search tries
   * the lowest guess first. A wrong guess costs time but never changes the result. Operations without a guess are tried
   * before all others.
   */
  readonly likelyAt?: number | undefined;
  /**
   * A label for operations that have an unknown outcome and the same effect. Once several of them have been called,
   * their order does not matter, so the search tries only one of them at each step.
   */
  readonly effect?: string | undefined;
}

export interface Model<State, Op> {
  readonly initial: State;
  /** The state after the operation. Undefined if the operation cannot have had this outcome in `state`. */
  step(state: State, op: Op): State | undefined;
  /** The state as text. Different states must have different texts. */
  keyOf(state: State): string;
}

export type LinearizabilityResult<Op> =
  | { readonly kind: "linearizable" }
  /** `blocked`: after the longest order found, one of these operations must come next, but none can. */
  | { readonly kind: "violation"; readonly blocked: readonly Op[] }
  /** The search took too many steps. */
  | { readonly kind: "undecided" };

interface Node<Op> {
  readonly id: number;
  readonly item: TimedOperation<Op>;
  /** For a call, the node of its return. Undefined if the outcome is unknown. */
  matching: Node<Op> | undefined;
  isReturn: boolean;
  previous: Node<Op>;
  next: Node<Op> | undefined;
}

export const STEPS_MAX_DEFAULT = 2_000_000;

/**
 * An operation that the search has placed, with the state before it. The search needs that state to undo the choice.
 */
interface Choice<State, Op> {
  readonly node: Node<Op>;
  readonly before: State;
  /** The operations that could come at this place. `tried`: how many of them the search has tried. */
  readonly open: readonly Node<Op>[];
  readonly tried: number;
}

export function checkLinearizability<State, Op>(
  history: readonly TimedOperation<Op>[],
  model: Model<State, Op>,
  stepsMax = STEPS_MAX_DEFAULT,
): LinearizabilityResult<Op> {
  const head = linkedEvents(history);
  const mustReturn = history.filter(({ returnedMs }) => Number.isFinite(returnedMs)).length;
  const done = new Bits(history.length);
  const seen = new Set<string>();
  const chosen: Choice<State, Op>[] = [];
  let state = model.initial;
  let returned = 0;
  let longest: { readonly count: number; readonly blocked: readonly Op[] } = { count: -1, blocked: [] };
  let open = candidates(head);
  let tried = 0;
  for (let steps = 0; steps < stepsMax; steps++) {
    if (returned === mustReturn) return { kind: "linearizable" };
    const node = open[tried];
    if (node !== undefined) {
      tried++;
      const after = model.step(state, node.item.op);
      if (after === undefined || !isNew(seen, done, node.id, model.keyOf(after))) continue;
      chosen.push({ node, before: state, open, tried });
      state = after;
      done.set(node.id, true);
      if (node.matching !== undefined) returned++;
      lift(node);
      open = candidates(head);
      tried = 0;
      continue;
    }
    // None of the open operations fits here. Undoes the last choice and tries the next candidate in its place.
    if (returned > longest.count) longest = { count: returned, blocked: open.map(({ item }) => item.op) };
    const last = chosen.pop();
    if (last === undefined) return { kind: "violation", blocked: longest.blocked };
    ({ before: state, open, tried } = last);
    done.set(last.node.id, false);
    if (last.node.matching !== undefined) returned--;
    unlift(last.node);
  }
  return { kind: "undecided" };
}

/**
 * Calls and returns as a list, ordered by time. At equal times, calls come before returns, which allows more orders.
 */
function linkedEvents<Op>(history: readonly TimedOperation<Op>[]): Node<Op> {
  const events: { readonly atMs: number; readonly isReturn: boolean; readonly id: number }[] = [];
  history.forEach(({ invokedMs, returnedMs }, id) => {
    events.push({ atMs: invokedMs, isReturn: false, id });
    if (Number.isFinite(returnedMs)) events.push({ atMs: returnedMs, isReturn: true, id });
  });
  events.sort((a, b) => a.atMs - b.atMs || Number(a.isReturn) - Number(b.isReturn) || a.id - b.id);
  const head = { id: -1, isReturn: false, matching: undefined, next: undefined } as unknown as Node<Op>;
  const calls = new Map<number, Node<Op>>();
  let last = head;
  for (const { id, isReturn } of events) {
    const item = history[id];
    if (item === undefined) continue;
    const node: Node<Op> = { id, item, isReturn, matching: undefined, previous: last, next: undefined };
    last.next = node;
    last = node;
    if (!isReturn) calls.set(id, node);
    else {
      const call = calls.get(id);
      if (call !== undefined) call.matching = node;
    }
  }
  return head;
}

function isNew(seen: Set<string>, done: Bits, id: number, stateKey: string): boolean {
  const name = `${done.textWith(id)}|${stateKey}`;
  if (seen.has(name)) return false;
  seen.add(name);
  return true;
}

function lift<Op>(node: Node<Op>): void {
  unlink(node);
  if (node.matching !== undefined) unlink(node.matching);
}

function unlift<Op>(node: Node<Op>): void {
  if (node.matching !== undefined) relink(node.matching);
  relink(node);
}

function unlink<Op>(node: Node<Op>): void {
  node.previous.next = node.next;
  if (node.next !== undefined) node.next.previous = node.previous;
}

function relink<Op>(node: Node<Op>): void {
  node.previous.next = node;
  if (node.next !== undefined) node.next.previous = node;
}

/** The operations that may come next: all calls before the first return. The most likely one comes first. */
function candidates<Op>(head: Node<Op>): readonly Node<Op>[] {
  const found: Node<Op>[] = [];
  let hasPlaces = false;
  for (let node = head.next; node !== undefined && !node.isReturn; node = node.next) {
    hasPlaces ||= node.item.likelyAt !== undefined;
    found.push(node);
  }
  if (hasPlaces) found.sort((one, other) => placeOf(one) - placeOf(other));
  const effects = new Set<string>();
  return found.filter(({ item: { effect } }) => effect === undefined || (!effects.has(effect) && effects.add(effect)));
}

/**
 * The operation's place in the search order: its `likelyAt`, or -1 if it has none. -Infinity would break the sort,
 * because the difference of two infinities is NaN.
 */
function placeOf<Op>({ item }: Node<Op>): number {
  return item.likelyAt ?? -1;
}

const FULL_WORD = 0xffff_ffff;

class Bits {
  readonly #words: Uint32Array;

  constructor(size: number) {
    this.#words = new Uint32Array((size >> 5) + 1);
  }

  set(at: number, value: boolean): void {
    const word = at >> 5;
    const mask = 1 << (at & 31);
    this.#words[word] = value ? (this.#words[word] ?? 0) | mask : (this.#words[word] ?? 0) & ~mask;
  }

  /**
   * The set as text, after adding `at`. Operations are placed nearly in order, so full words at the start and empty
   * words at the end are left out. Otherwise a long history would fill the memory with nearly equal texts.
   */
  textWith(at: number): string {
    this.set(at, true);
    let from = 0;
    while (this.#words[from] === FULL_WORD) from++;
    let to = this.#words.length;
    while (to > from && this.#words[to - 1] === 0) to--;
    const text = `${from}:${this.#words.subarray(from, to).join(",")}`;
    this.set(at, false);
    return text;
  }
}
