// Turns a handler into a command's action, and anything that the handler throws into an exit code.

import { type Command, CommanderError } from "commander";
import { EXIT, type ExitCode, endingOf } from "./exit.ts";
import { withPackageManager } from "./project/package-manager.ts";
import {
  type CommandTraits,
  type ConnectToProject,
  type GlobalOptions,
  Session,
  type Surroundings,
} from "./session.ts";
import { printable } from "./terminal/escape.ts";

/** The work of a command. It gets the command's arguments, then its options together with the global ones. */
type Handler<Args extends readonly unknown[]> = (session: Session, ...args: Args) => Promise<void>;

type Action = (...args: unknown[]) => Promise<void>;
/** Turns a handler into a command's action. */
export type Start = <Args extends readonly unknown[]>(handler: Handler<Args>, traits?: CommandTraits) => Action;

/** The exit code of each program, once its action has ended. `run` reads it here. */
const endings = new WeakMap<Command, ExitCode>();

/** Imports on demand, because a command for another cluster needs no parser of Wrangler's configuration. */
const connectToProject: ConnectToProject = async (session, isRequired) =>
  (await import("./wrangler/admin.ts")).connectToProject(session, isRequired);

export function starter(surroundings: Surroundings): Start {
  return (handler, traits) =>
    async (...args) => {
      // Commander passes the arguments, the options, then the command.
      const command = args.at(-1) as Command;
      const options = command.optsWithGlobals<GlobalOptions>();
      const session = new Session(surroundings, options, connectToProject, traits);
      endings.set(
        rootOf(command),
        await ended(session, () => handler(session, ...(withOptions(args, options) as never))),
      );
    };
}

function withOptions(args: readonly unknown[], options: GlobalOptions): readonly unknown[] {
  return [...args.slice(0, -2), options];
}

async function ended(session: Session, work: () => Promise<void>): Promise<ExitCode> {
  try {
    await work();
    return session.exitCode;
  } catch (error) {
    const { exitCode, line } = endingOf(session.errorOf(error), session.secrets);
    session.surroundings.stderr.write(`${withPackageManager(line, session.options.config)}\n`);
    return exitCode;
  } finally {
    await session.close();
  }
}

export async function run(
  program: Command,
  { stderr }: Pick<Surroundings, "stderr">,
  args: readonly string[],
): Promise<ExitCode> {
  try {
    await program.parseAsync(args, { from: "user" });
    return endings.get(program) ?? EXIT.ok;
  } catch (error) {
    // Commander has already printed its message. It also throws after --help and --version, but with exit code 0.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    const { exitCode, line } = endingOf(error);
    stderr.write(`${line}\n`);
    return exitCode;
  }
}

/** Converts Commander's error message to the one-line format of all other errors. */
export function usageLine(message: string): string {
  return `halo-cache: ${printable(
    message
      .trim()
      .replace(/^error: /, "")
      .replaceAll(/\s*\n\s*/g, " "),
  )}\n`;
}

function rootOf(command: Command): Command {
  return command.parent === null ? command : rootOf(command.parent);
}
