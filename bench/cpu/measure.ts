// The rounds of the benchmark. The subjects take turns, so that other load on the machine affects all of them.

import { median } from "../harness/statistics.ts";
import { ALL_CALLS, CALLS, type Call, type Stage, type Times } from "./figures.ts";
import { type Subject, startWorker, type Workerd } from "./workerd.ts";

const WARM_UP_ROUNDS = 3;
const ROUNDS = 9;
const COLD_ROUNDS = 5;
/** The new isolates that one round measures. */
const ISOLATES = 4;

type Sample<Name> = readonly [subject: string, name: Name, ms: number];

/** Stores the values, and returns the time of one call, without the request around it. */
export async function measureCalls(
  subjects: Record<string, readonly [Workerd, readonly Call[]]>,
): Promise<Times<Call>> {
  const samples: Sample<Call>[] = [];
  for (const [workerd] of Object.values(subjects)) await workerd.costMs("seed/1");
  for (const call of ALL_CALLS) {
    const { count } = CALLS[call];
    const able = Object.entries(subjects).filter(([, [, calls]]) => calls.includes(call));
    for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
      for (const [name, [workerd]] of able) {
        const ms = (await workerd.costMs(`${call}/${count}`)) - (await workerd.costMs(`${call}/0`));
        if (round >= 0) samples.push([name, call, ms / count]);
      }
    }
  }
  return mediansOf(samples);
}

/** Measures the start and the first requests of new isolates. The objects must already have the values. */
export async function measureCold(
  subjects: Record<string, readonly [Subject, objects: Workerd]>,
): Promise<Times<Stage>> {
  const samples: Sample<Stage>[] = [];
  for (let round = 0; round < COLD_ROUNDS; round++) {
    for (const [name, [subject, objects]] of Object.entries(subjects)) {
      // Subtracts the time of a process with a single isolate, to leave out the start of workerd itself.
      const one = await startWorker(subject, objects);
      const many = await startWorker(subject, objects, 1 + ISOLATES);
      samples.push([name, "startup", ((await many.cpuMs()) - (await one.cpuMs())) / ISOLATES]);
      one.stop();
      // The first isolate warms the process, as other Workers do in production.
      await many.costMs("hit/1", 20);
      for (let isolate = 1; isolate <= ISOLATES; isolate++) {
        samples.push([name, "first", await many.costMs("hit/1", 1, isolate)]);
        await many.costMs("hit/1", 9, isolate);
        samples.push([name, "early", await many.costMs("hit/1", 30, isolate)]);
      }
      many.stop();
    }
  }
  return mediansOf(samples);
}

function mediansOf<Name extends string>(samples: readonly Sample<Name>[]): Times<Name> {
  const times: Times<Name> = {};
  for (const [subject, all] of Map.groupBy(samples, ([subject]) => subject)) {
    const medians: Partial<Record<Name, number>> = {};
    for (const [name, own] of Map.groupBy(all, ([, name]) => name))
      medians[name] = Number(median(own.map(([, , ms]) => ms)).toPrecision(3));
    times[subject] = medians;
  }
  return times;
}
