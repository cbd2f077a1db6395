// `halo-cache selftest`: checks Halo's guarantees on a live deployment, and measures the platform.

import { type Command, Option } from "commander";
import type { Home } from "../../routing/regions/homes.ts";
import { isLoopback } from "../connection.ts";
import { CliError, EXIT } from "../exit.ts";
import { readHomes, selectorOf } from "../homes.ts";
import type { Start } from "../run.ts";
import type { SelftestOptions } from "../selftest/selftest.ts";
import type { Session } from "../session.ts";

export function addSelftest(program: Command, start: Start): void {
  program
    .command("selftest")
    .description("check the guarantees on a live deployment, and measure it")
    .option("--quick", "skip the measurements after idle time")
    .option("--probe", "also measure what Halo assumes about the platform")
    .addOption(
      new Option(
        "--saturate",
        "as --probe, and find an object's call rate and queue; paid plan only, up to $0.05",
      ).implies({ probe: true }),
    )
    .action(start(run));
}

/**
 * Returns the main home if the deployment has several. The test names that home in its requests, because its purges
 * would otherwise reach all homes, and fail while any home is lost.
 */
async function mainOfSeveral(session: Session): Promise<Home | undefined> {
  // Ignores a failure, because the self-test itself reports what is wrong with the token or the deployment.
  const homes = await readHomes(session).catch(() => []);
  return homes[0] && selectorOf(homes, homes[0].home);
}

async function run(session: Session, { quick, probe, saturate }: SelftestOptions): Promise<void> {
  // Imported on demand, because the checkers would slow down every other command.
  const { selftest } = await import("../selftest/selftest.ts");
  const { failuresOf, printReport } = await import("../selftest/report.ts");
  const { out, signal } = session;
  const { url, token, binding } = await session.target();
  // Progress also shows with --json, because a run takes minutes.
  const onProgress = (line: string) => void out.stderr.write(`${line}\n`);
  const deployment = {
    url,
    token,
    fetch: session.fetchIn(session.home ?? (await mainOfSeveral(session))),
    isBinding: binding !== undefined,
  };
  const confirm = async (cost: string) => (isLoopback(url) ? undefined : session.confirm(`${cost} Continue?`));
  const report = await selftest(deployment, { quick, probe, saturate, signal, onProgress, confirm });
  if (out.isJson) out.json(report);
  else printReport(out, report);
  signal.throwIfAborted();
  const failures = failuresOf(report);
  if (failures.length > 0) throw new CliError(EXIT.failed, `the self-test failed: ${failures.join("; ")}`);
}
