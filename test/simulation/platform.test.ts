// The simulated platform does what its profile says.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { PLATFORM_ERRORS, profileNamed } from "../../tools/platform/profiles.ts";
import type { Profile } from "../../verification/platform-figures.ts";
import { platformOf } from "./platform-worlds.ts";
import { type Caller, OutgoingCalls } from "./rpc.ts";
import { drawSwarm } from "./swarm.ts";
import { Trace } from "./trace.ts";
import { World } from "./world.ts";

const exactly = (ms: number) => ({ p50Ms: ms, p99Ms: ms });

/** A world with fixed times and no faults. `ping` calls its first replica, and resolves with the time that took. */
function fixed(figures: Partial<Profile> = {}, caller: Partial<Caller> = {}) {
  const times = { roundTrip: exactly(12), wake: exactly(10), coldStart: exactly(240), create: exactly(800) };
  const platform = { ...profileNamed("paid"), dataCentres: { IAD: 1 }, ...times, ...figures };
  const far = drawSwarm("platform", "far", platform);
  const world = new World({ ...far, network: { ...far.network, jitterMs: 0 } }, new Trace({ keepsText: false }));
  world.isStormy = false;
  world.network.isCalm = true;
  const [host] = world.hosts;
  if (host === undefined) throw new Error("a world has replicas");
  const now = (run: () => void) => run();
  const from: Caller = { name: "edge0", isAlive: true, busyUntilMs: 0, whenGateOpens: now, enter: now, ...caller };
  const ping = async (): Promise<number | string> => {
    const startMs = world.loop.nowMs;
    const call = world.rpc.call(from, host, { label: "ping", kind: "other", isRepeatable: false, run: () => 0 });
    return await call.then(
      () => Math.floor(world.loop.nowMs - startMs + 0.001),
      (error: Error) => error.message,
    );
  };
  const during = async <T>(seconds: number, work: Promise<T>): Promise<T> => {
    await world.loop.run(world.loop.nowMs + seconds * 1_000);
    return await work;
  };
  return { host, ping, during };
}

describe("the simulated platform", () => {
  it("creates an object, keeps it for a while, wakes it on its host, and later starts it cold", async () => {
    const { host, ping, during } = fixed();
    const times: unknown[] = [];
    for (const idleSeconds of [5, 30, 200, 1]) times.push(await during(idleSeconds, ping()));
    host.leaveHost("deploy");
    times.push(await during(1, ping()));
    expect(times).toEqual([812, 12, 22, 252, 252]);
  });

  it("refuses a call beyond the limit on depth", async () => {
    const [deep, deeper] = [fixed({}, { depth: 15 }), fixed({}, { depth: 16 })];
    expect(await deep.during(1, deep.ping())).toBe(812);
    expect(await deeper.during(1, deeper.ping())).toBe(PLATFORM_ERRORS.callDepth);
  });

  it("holds a call back while too many are open", async () => {
    const { ping, during } = fixed({ openCallsMax: 2 }, { outgoing: new OutgoingCalls() });
    await during(1, ping());
    expect(await during(1, Promise.all([ping(), ping(), ping()]))).toEqual([12, 12, 24]);
  });

  it("is chosen by name, by the file of a self-test, or by a file with the figures alone", () => {
    const directory = mkdtempSync(path.join(tmpdir(), "halo-profile-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const read = (content: unknown) => {
      const file = path.join(directory, "profile.json");
      writeFileSync(file, JSON.stringify(content));
      return platformOf(file);
    };
    const figures = { write: exactly(7) };
    expect(read(figures)).toEqual({ ...profileNamed("paid"), ...figures });
    expect(read({ checks: [], profile: figures })).toEqual(read(figures));
    expect(() => read({ write: 7 })).toThrow(/write/);
    expect(() => platformOf("payed")).toThrow("expected paid, free, worst, ideal or a file");
    expect([platformOf("worst"), platformOf("ideal")]).toEqual([profileNamed("worst"), null]);
    expect(drawSwarm(1).platform).toEqual(profileNamed("paid"));
  });
});
