// `halo doctor`: checks everything, and says how to repair what is wrong. It changes nothing.

import type { Command } from "commander";
import type { DoctorOptions } from "../doctor/doctor.ts";
import type { Start } from "../run.ts";

export function addDoctor(program: Command, start: Start): void {
  program
    .command("doctor")
    .description("checks configuration, secrets, versions, placement and health, and says what to do")
    .option("--config <file>", "configuration to check; default: the one in this folder")
    .option("--env <name>", "environment of the configuration to check")
    .option("--plan <plan>", "paid: skips the comparison with the limits of the free plan")
    .option("--offline", "checks only this machine")
    .option("--strict", "fails on warnings too")
    .action(
      start(async (session, options: DoctorOptions) => {
        // Imported on demand, because this module loads Wrangler, which would slow down every other command.
        const { doctor } = await import("../doctor/doctor.ts");
        await doctor(session, options);
      }),
    );
}
