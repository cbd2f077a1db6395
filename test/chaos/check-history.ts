// `npm run chaos -- --check FILE`: checks a history that any program has written.

import { readFile } from "node:fs/promises";
import { UsageError } from "../../tools/local/command.ts";
import { HistoryError, parseHistory } from "../../verification/checkers/client-operation.ts";
import { judge } from "../../verification/checkers/judge.ts";
import { judgementProblems, outcomesOf, outcomeTable, tellViolations } from "./report.ts";
import type { Result } from "./schedules.ts";

/** Throws `UsageError` if the file is missing or malformed. */
export async function checkHistoryFile(file: string): Promise<Result> {
  try {
    const operations = parseHistory(await readFile(file, "utf8"));
    const judgement = judge(operations);
    const problems = judgementProblems(judgement);
    const verdict = judgement.isGood ? "good" : "bad";
    console.log(outcomeTable(outcomesOf(operations)));
    if (judgement.violations.length > 0) console.log(tellViolations(judgement));
    if (judgement.notReadBack.length > 0) {
      console.log(`note: no strong read followed the last write to ${judgement.notReadBack.join(", ")}`);
    }
    console.log(`${judgement.operations} operations on ${judgement.keys} keys`);
    return { figures: { operations: judgement.operations, keys: judgement.keys, verdict, problems }, problems };
  } catch (error) {
    if (error instanceof HistoryError) throw new UsageError(`${file}: ${error.message}`);
    if ((error as NodeJS.ErrnoException).code === "ENOENT") throw new UsageError(`there is no file ${file}`);
    throw error;
  }
}
