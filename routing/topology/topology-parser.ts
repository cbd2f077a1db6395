// Pure. Reads a topology document from outside (an operator's change, a stored copy, a reply of another version) and
// checks everything that the rest of the code relies on. Unknown fields are dropped, because newer versions may send
// them during a deploy.

import * as z from "zod/mini";
import { validate } from "../../common/validate.ts";
import { REGIONS } from "../regions/region.ts";
import { SLOT_COUNT } from "../slots.ts";
import { HOME_CLUSTER_NAME, SHARDS_MAX } from "./cluster-config.ts";
import type { EdgeTopology } from "./edge-topology.ts";
import { FIRST_READ_REPLICA } from "./read-replicas.ts";
import { RETIRED_SHARDS_MAX } from "./retired-shards.ts";
import type { SlotMove, Topology } from "./topology.ts";

export type TopologyResult =
  | { readonly ok: true; readonly topology: Topology }
  | { readonly ok: false; readonly problem: string };

/**
 * The maximum number of replicas that the document lists for a shard: five, plus new replicas that join before the old
 * ones have left.
 */
export const REPLICAS_PER_SHARD_MAX = 7;

/**
 * The maximum number of former replicas that the document keeps for a shard, newest last. If more replicas change
 * before the group has adopted the first change, its voters may no longer find each other.
 */
export const FORMER_REPLICAS_MAX = 32;

/**
 * The highest number of a shard. It exceeds SHARDS_MAX because object names contain the number, so the number of a
 * removed shard is never reused.
 */
export const SHARD_NUMBER_MAX = 65_534;

const replicaSchema = z.lazy(() =>
  z.object({
    replica: z.int().check(z.minimum(0), z.maximum(FIRST_READ_REPLICA - 1)),
    region: z.enum(REGIONS),
    generation: z.int().check(z.minimum(1), z.maximum(9_999_999_999)),
  }),
);

const shardSchema = z.lazy(() =>
  z.object({
    shard: z.int().check(z.minimum(0), z.maximum(SHARD_NUMBER_MAX)),
    replicas: z.array(replicaSchema).check(
      z.minLength(1),
      z.maxLength(REPLICAS_PER_SHARD_MAX),
      z.refine((replicas) => areDistinct(replicas.map(({ replica }) => replica)), "replica numbers must be distinct"),
    ),
    since: z.optional(z.int().check(z.minimum(0))),
    former: z.optional(z.array(replicaSchema).check(z.maxLength(FORMER_REPLICAS_MAX))),
    createdIn: z.optional(z.int().check(z.minimum(0))),
  }),
);

const slotSchema = z.lazy(() => z.int().check(z.minimum(0), z.maximum(SLOT_COUNT - 1)));

const slotMovesSchema = z.lazy(() =>
  z
    .array(
      z
        .object({
          slot: slotSchema,
          from: z.int().check(z.minimum(0), z.maximum(SHARD_NUMBER_MAX)),
          to: z.int().check(z.minimum(0), z.maximum(SHARD_NUMBER_MAX)),
          epoch: z.int().check(z.minimum(1)),
        })
        .check(z.refine(({ from, to }) => from !== to, "a slot moves from one shard to another")),
    )
    .check(
      z.maxLength(SLOT_COUNT),
      z.refine((moves) => areDistinct(moves.map(({ slot }) => slot)), "expected at most one move per slot"),
    ),
);

const movedSchema = z.lazy(() =>
  z.optional(
    z
      .array(
        z.object({
          epoch: z.int().check(z.minimum(1)),
          slots: z.array(slotSchema).check(z.minLength(1), z.maxLength(SLOT_COUNT)),
        }),
      )
      .check(
        z.maxLength(SLOT_COUNT),
        z.refine((moved) => areDistinct(moved.map(({ epoch }) => epoch)), "expected each epoch once"),
        z.refine((moved) => areDistinct(moved.flatMap(({ slots }) => slots)), "expected each slot once"),
      ),
  ),
);

const topologySchema = z.lazy(() =>
  z.object({
    cluster: z.string().check(z.regex(HOME_CLUSTER_NAME, "expected 1 to 32 lower-case letters, digits or hyphens")),
    epoch: z.int().check(z.minimum(0)),
    mainHome: z.optional(z.enum(REGIONS)),
    firstShards: z.optional(z.int().check(z.minimum(1), z.maximum(SHARDS_MAX))),
    shards: z.array(shardSchema).check(
      z.minLength(1),
      z.maxLength(SHARDS_MAX),
      z.refine((shards) => areDistinct(shards.map(({ shard }) => shard)), "shard numbers must be distinct"),
    ),
    slots: z.array(z.int()).check(z.length(SLOT_COUNT, `expected the owners of exactly ${SLOT_COUNT} slots`)),
    moves: z.optional(slotMovesSchema),
    cancelled: z.optional(slotMovesSchema),
    movedAt: movedSchema,
    retired: z.optional(
      z
        .array(
          z.object({
            shard: z.int().check(z.minimum(0), z.maximum(SHARD_NUMBER_MAX)),
            epoch: z.int().check(z.minimum(1)),
            replicas: z
              .array(replicaSchema)
              .check(z.minLength(1), z.maxLength(REPLICAS_PER_SHARD_MAX + FORMER_REPLICAS_MAX)),
          }),
        )
        .check(z.maxLength(RETIRED_SHARDS_MAX)),
    ),
    nextShard: z.optional(z.int().check(z.minimum(0), z.maximum(SHARD_NUMBER_MAX + 1))),
  }),
);

export function parseTopology(document: unknown): TopologyResult {
  const parsed = validate(topologySchema, document);
  if (!parsed.success) return { ok: false, problem: problemOf(parsed.error, "the document") };
  const topology = parsed.data;
  const known = new Set(topology.shards.map(({ shard }) => shard));
  const orphan = topology.slots.findIndex((shard) => !known.has(shard));
  if (orphan !== -1) {
    return { ok: false, problem: `slots.${orphan}: shard ${topology.slots[orphan]} is not among the shards` };
  }
  const problem = movesProblem(topology, known);
  return problem === undefined ? { ok: true, topology } : { ok: false, problem };
}

const movingSchema = z.lazy(() => {
  const shards = z.array(z.int()).check(z.maxLength(SHARDS_MAX));
  return z.object({ moving: z.optional(z.object({ sources: shards, targets: shards })) });
});

/** Reads a whole topology, or the part that edges get. Undefined if it is malformed. */
export function parseEdgeTopology(document: unknown): EdgeTopology | undefined {
  const [read, added] = [parseTopology(document), validate(movingSchema, document)];
  if (!read.ok || !added.success) return undefined;
  const isListed = (target: number) => read.topology.shards.some(({ shard }) => shard === target);
  return added.data.moving?.targets.every(isListed) === false ? undefined : { ...read.topology, ...added.data };
}

/**
 * Returns why the moves are wrong, or undefined if they are right. A move that no shard can carry out would stay
 * pending for ever.
 */
function movesProblem(topology: Topology, known: ReadonlySet<number>): string | undefined {
  const { epoch, moves = [], cancelled = [], movedAt = [], nextShard = Number.POSITIVE_INFINITY } = topology;
  for (const [list, listed] of Object.entries({ moves, cancelled })) {
    for (const [index, move] of listed.entries()) {
      const at = `${list}.${index}`;
      if (topology.slots[move.slot] !== move.from)
        return `${at}.from: slot ${move.slot} does not belong to shard ${move.from}`;
      if (!known.has(move.to)) return `${at}.to: shard ${move.to} is not among the shards`;
      if (move.epoch > epoch) return `${at}.epoch: expected at most ${epoch}`;
    }
  }
  if (!areDistinct([...moves, ...cancelled].map(({ slot }) => slot)))
    return "cancelled: expected at most one move per slot";
  const late = movedAt.findIndex((moved) => moved.epoch > epoch);
  if (late !== -1) return `movedAt.${late}.epoch: expected at most ${epoch}`;
  if (Math.max(...known) >= nextShard) return "nextShard: expected a number above all shard numbers";
  const unborn = topology.shards.findIndex(({ createdIn = 0 }) => createdIn > epoch);
  return unborn === -1 ? undefined : `shards.${unborn}.createdIn: expected at most ${epoch}`;
}

export type MovesResult =
  | { readonly ok: true; readonly moves: readonly SlotMove[] }
  | { readonly ok: false; readonly problem: string };

/** Checks a report of moves, with at most one move per slot. */
export function parseMoves(report: unknown): MovesResult {
  const parsed = validate(slotMovesSchema, report);
  return parsed.success
    ? { ok: true, moves: parsed.data }
    : { ok: false, problem: problemOf(parsed.error, "the moves") };
}

function problemOf({ issues: [issue] }: z.core.$ZodError, whole: string): string {
  const path = issue === undefined || issue.path.length === 0 ? whole : issue.path.join(".");
  return `${path}: ${issue?.message ?? "invalid value"}`;
}

function areDistinct(numbers: readonly number[]): boolean {
  return new Set(numbers).size === numbers.length;
}
