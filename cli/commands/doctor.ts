// `halo-cache doctor`: checks everything, and says how to fix what is wrong. It changes no data.

import type { Command } from "commander";
import type { DoctorOptions } from "../doctor/doctor.ts";
import type { Start } from "../run.ts";

export function addDoctor(program: Command, start: Start): void {
  program
    .command("doctor")
    .description("check configuration, secrets and cluster health")
    .option("--offline", "check only local files")
    .option("--strict", "fail on warnings too")
    .action(
      start(async (session, options: DoctorOptions) => {
        // Imported on demand, because this module loads Wrangler, which would slow down every other command.
        const { doctor } = await import("../doctor/doctor.ts");
        await doctor(session, options);
      }),
    );
}
