// `init` and `doctor` warn of tracing that can cost more than the cache. `init` leaves the user's choice as it is.

import { expect, test } from "vitest";
import { checkConfiguration } from "../../../cli/doctor/configuration.ts";
import { fieldAt } from "../../../cli/project/change.ts";
import { type Configuration, findConfiguration } from "../../../cli/project/configuration.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { createProject } from "./init-project.ts";

const NOTE = "Tracing is on";

async function warnings(file: string, environment?: string) {
  const { checks } = await checkConfiguration((await findConfiguration(file)) as Configuration, environment);
  return checks.filter(({ name }) => name === "tracing");
}

test.each<[traces: object | undefined, warns: boolean]>([
  [{ enabled: true }, true],
  [{ enabled: true, head_sampling_rate: 0.5 }, true],
  [{ enabled: true, head_sampling_rate: 0.1 }, false],
  [{ enabled: false, head_sampling_rate: 1 }, false],
  [undefined, false],
])("with the traces %j, both warn: %s", async (traces, warns) => {
  const project = await createProject({ observability: { enabled: true, traces } });
  expect((await project.init()).stdout.includes(NOTE)).toBe(warns);
  expect(fieldAt(await readWithWrangler(project.file, undefined), ["observability", "traces"])).toEqual(traces);
  const warning = { verdict: "warn", advice: expect.stringMatching(/head_sampling_rate.*0\.01/) };
  expect(await warnings(project.file)).toMatchObject(warns ? [warning] : []);
});

test("an environment inherits the tracing of the top level, unless it has its own", async () => {
  const observability = { traces: { enabled: true } };
  const project = await createProject({
    observability,
    env: { loud: {}, quiet: { observability: { enabled: true } } },
  });
  expect((await project.init("--env", "loud")).stdout).toContain(NOTE);
  expect((await project.init("--env", "quiet")).stdout).not.toContain(NOTE);
  expect(await warnings(project.file, "loud")).toMatchObject([{ advice: expect.stringMatching(/ for loud$/) }]);
  expect(await warnings(project.file, "quiet")).toEqual([]);
});
