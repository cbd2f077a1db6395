// Faults of objects and their storage.

import { PROBE_INTERVAL_MS } from "../../../../durable/persistence/space-reserve.ts";
import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";
import { connectionLost } from "../../../simulation/call-errors.ts";
import { REPLICA_FAULT_KINDS } from "../../../simulation/replica-fault-kinds.ts";
import { drawFault, type ReplicaFault } from "../../../simulation/replica-faults.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import type { Commit, ObjectHost } from "../../../support/platform/object-host.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Fault, namesOf, objectsOf, type Strike } from "./strike.ts";

const FOR_EVER = Number.POSITIVE_INFINITY;

/** The statements that fail, and their error. A full database still updates and deletes rows. */
const REFUSALS = {
  full: [/^\s*(INSERT INTO (?!meta)|CREATE TABLE (?!IF))/, PLATFORM_ERRORS.databaseFull],
  read_only: [/^\s*(INSERT|UPDATE|REPLACE)/, PLATFORM_ERRORS.databaseFull],
  broken: [/^\s*(INSERT|UPDATE|REPLACE)/, "disk I/O error: SQLITE_IOERR"],
  quota: [/^\s*(INSERT|UPDATE|REPLACE|CREATE)/, PLATFORM_ERRORS.rowsWritten],
} as const;

export const OBJECT_FAULTS = {
  crash(strike) {
    const { victim, random } = strike;
    if (random.chance(0.5)) return stop(strike, [victim]);
    victim.crash();
    strike.record([victim.name], "outage");
  },
  evict({ victim, record }) {
    victim.evict();
    record([victim.name], "outage");
  },
  crash_at_commit({ world, random, victim, hold }) {
    const share = random.logarithmic(0.05, 0.5);
    const crash = ({ object }: Commit) =>
      object === victim && random.chance(share) ? random.pick(["before", "after"] as const) : undefined;
    world.onCommit.add(crash);
    hold([victim.name], "", () => world.onCommit.delete(crash));
  },
  freeze({ world, victim, briefMs, record }) {
    victim.frozenUntilMs = Math.max(victim.frozenUntilMs, world.nowMs + briefMs);
    record([victim.name], "outage", "", briefMs);
  },
  zombie({ victim, briefMs, record }) {
    victim.supersede(briefMs);
    record([victim.name], "outage", "", briefMs);
  },
  stall,
  slow: (strike) => makeFaulty(strike, drawFault("slow", strike.random)),
  overload: (strike) => makeFaulty(strike, drawFault("rejecting", strike.random)),
  faulty_replica(strike) {
    const kind = strike.random.pick(REPLICA_FAULT_KINDS.filter((one) => one !== "damaged"));
    const fault = drawFault(kind, strike.random);
    if (fault.storage === undefined) return makeFaulty(strike, fault);
    return fault.storage === "stalled" ? stall(strike) : refuseWrites(strike, [strike.victim], fault.storage);
  },
  shard_outage: (strike) => stop(strike, strike.voters),
  data_centre(strike) {
    const { world, victim } = strike;
    // Without a model of data centres, the whole region is lost.
    const placeOf = ({ name, region }: ObjectHost) => `${region} ${world.deployment.dataCentres?.of(name)}`;
    stop(
      strike,
      world.objects.filter((object) => placeOf(object) === placeOf(victim)),
    );
  },
  /** Objects that do not exist yet cannot start: all of them, or those of some shards. */
  new_objects_fail({ world, random, hold }) {
    const [existing, failed] = [new Set(namesOf(world.objects)), [] as string[]];
    const shards = random.pick([/./, /:s\d*[13579]:/, /:s\d*[02468]:/]);
    const refuse = ({ to }: ObjectCall) => {
      if (existing.has(to) || !shards.test(to)) return;
      if (!failed.includes(to)) failed.push(to);
      throw connectionLost();
    };
    world.onCall.add(refuse);
    hold(failed, String(shards), () => world.onCall.delete(refuse));
  },
  database_full: (strike) => refuseWrites(strike, strike.random.pick([[strike.victim], strike.voters]), "full"),
  quota: (strike) => refuseWrites(strike, strike.world.objects, "quota"),
  damage(strike) {
    const victim = expendableVoter(strike);
    const table = victim && flipBit(victim, strike.random, strike.random.pick(["log_", "segment_"]))?.table;
    if (victim && table) strike.record([victim.name], "outage", table, FOR_EVER);
  },
  lost_voter: (strike) => erase(strike, expendableVoter(strike), FOR_EVER),
  lost_directory(strike) {
    const objects = objectsOf(strike.world, strike.topology);
    const directory = objects.find(({ className }) => className === "HaloDirectory");
    erase(strike, directory, 0);
  },
  /** A standby or a read replica loses its storage, or a bit of it. */
  lost_copy(strike) {
    const { world, random, topology } = strike;
    const [copy] = random.shuffled(objectsOf(world, topology).filter(({ name }) => /:r\d{3}:/.test(name)));
    if (copy === undefined || random.chance(0.5)) return erase(strike, copy, FOR_EVER);
    const table = flipBit(copy, random, "segment_")?.table;
    if (table !== undefined) strike.record([copy.name], "outage", table, FOR_EVER);
  },
} satisfies Record<string, Fault>;

function stop({ hold }: Strike, objects: readonly ObjectHost[]): void {
  const running = objects.filter(({ isDown }) => !isDown);
  for (const object of running) object.stop();
  hold(namesOf(running), "", () => {
    for (const object of running) object.isDown = false;
  });
}

function stall({ world, random, victim, briefMs, record }: Strike): void {
  const lastsMs = random.pick([briefMs, briefMs, world.deployment.infrastructure.profile.storageStallMs]);
  victim.stalledUntilMs = Math.max(victim.stalledUntilMs, world.nowMs + lastsMs);
  record([victim.name], "outage", "storage stalls", lastsMs);
}

export function makeFaulty({ victim, hold }: Strike, fault: ReplicaFault): void {
  if (victim.fault !== undefined) return;
  victim.fault = fault;
  hold([victim.name], JSON.stringify(fault), () => {
    victim.fault = undefined;
  });
}

function refuseWrites(
  { world, voters, hold }: Strike,
  objects: readonly ObjectHost[],
  how: keyof typeof REFUSALS,
): void {
  const [statements, message] = REFUSALS[how];
  const refuse = (query: string) => {
    if (statements.test(query)) throw new Error(message);
  };
  for (const { disk } of objects) disk.onStatement = refuse;
  // One full voter stops the writes of its shard, as in etcd. It finds out only later that it has space again.
  const isFull = message === PLATFORM_ERRORS.databaseFull;
  const machines = namesOf(isFull && objects.some((object) => voters.includes(object)) ? voters : objects);
  const kind = isFull ? "database_full" : how === "quota" ? how : "broken_storage";
  const disturbance = world.disturb({ kind, machines, effect: "outage" });
  hold(how === "quota" ? "all" : machines, `(${how}${objects.length === 1 ? `: ${namesOf(objects)}` : ""})`, () => {
    disturbance.untilMs = world.nowMs + (isFull ? PROBE_INTERVAL_MS : 0);
    for (const { disk } of objects) if (disk.onStatement === refuse) disk.onStatement = () => {};
  });
}

/** A voter whose data the shard can lose. It is the same one each time, because a shard of three tolerates one. */
function expendableVoter({ world, home, topology, shard, voters, victim }: Strike): ObjectHost | undefined {
  const placements = world.topologies.all.flatMap((one) => (one.home === home ? one.topology.shards : []));
  if (world.settings.HALO_REPLICAS < 3 || placements.some(({ replicas }) => replicas.length < 3)) return undefined;
  const former = world.health.disturbances
    .flatMap(({ kind, machines }) => (kind === "damage" || kind === "lost_voter" ? machines : []))
    .find((name) => name.startsWith(`halo:${topology.cluster}:s${shard.shard}:`));
  return voters.find(({ name }) => name === (former ?? victim.name));
}

function erase({ record }: Strike, object: ObjectHost | undefined, lastsMs: number): void {
  if (object === undefined) return;
  alter(object, (exec) => {
    for (const table of object.stored.tables) exec(`DROP TABLE ${table}`);
    exec("DELETE FROM _cf_KV");
  });
  object.watchAlarm();
  record([object.name], "outage", "erased", lastsMs);
}

/** Flips one stored bit in a table whose name has the prefix. Undefined: there is no such table. */
export function flipBit(object: ObjectHost, random: SeededRandom, prefix: string) {
  const { sql } = object.disk.observe();
  const rowsOf = (table: string) => sql.exec<{ data: ArrayBuffer }>(`SELECT data FROM ${table} WHERE length(data) > 0`);
  const tables = object.stored.tables.filter((table) => table.startsWith(prefix));
  const cells = tables.flatMap((table) => [...rowsOf(table)].map(({ data }) => ({ table, data })));
  if (cells.length === 0) return undefined;
  const { table, data } = random.pick(cells);
  const [at, bit] = [random.below(data.byteLength), 1 << random.below(8)];
  const flipped = new Uint8Array(data).map((byte, position) => (position === at ? byte ^ bit : byte));
  const replace = (from: ArrayBuffer, to: ArrayBuffer) =>
    alter(object, (exec) => exec(`UPDATE ${table} SET data = ? WHERE data = ?`, to, from));
  replace(data, flipped.buffer);
  return { table, undo: () => object.stored.tables.includes(table) && replace(flipped.buffer, data) };
}

/** Changes the storage of an object while it is not running, even if that storage refuses writes. */
function alter(object: ObjectHost, change: (exec: (query: string, ...values: ArrayBuffer[]) => void) => void): void {
  const { disk } = object;
  const { onStatement } = disk;
  object.crash();
  disk.onStatement = () => {};
  change(disk.observe().sql.exec);
  disk.flushed(disk.endTurn());
  disk.onStatement = onStatement;
}
