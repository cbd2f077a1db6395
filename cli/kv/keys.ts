// `halo-cache kv get`, `put`, `delete` and `list`: the arguments, flags and output of `wrangler kv key`.

import { setImmediate as yieldToEvents } from "node:timers/promises";
import { VALUE_BYTES_MAX } from "../../client/kv/arguments.ts";
import type { KVMethods } from "../../client/kv/types.ts";
import { toWire } from "../../client/wire/codec.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { readValue } from "../files/input.ts";
import type { Session } from "../session.ts";
import { printable, printableJson, printableLines } from "../terminal/escape.ts";
import { formatBytes } from "../terminal/units.ts";

export interface KeyOptions {
  readonly binding?: string;
  readonly text?: boolean;
  readonly path?: string;
  /** In seconds. */
  readonly ttl?: number;
  /** In seconds since the Unix epoch. */
  readonly expiration?: number;
  readonly metadata?: string;
  readonly prefix?: string;
}

export type KeyCommandName = keyof typeof COMMANDS;
type Open = () => Promise<KVMethods>;

const COMMANDS = {
  get: { usage: "<key>", counts: [1], run: get },
  put: { usage: "<key> [value]", counts: [1, 2], run: put },
  delete: { usage: "<key>", counts: [1], run: remove },
  list: { usage: "", counts: [0], run: list },
};

/** Runs a key command with the arguments in `given`. The first is the binding's name, unless --binding is set. */
export async function runKeyCommand(
  session: Session,
  name: KeyCommandName,
  given: readonly string[],
  options: KeyOptions,
  open: (binding: string) => Promise<KVMethods>,
): Promise<void> {
  const { usage, counts, run } = COMMANDS[name];
  const [binding, ...args] = options.binding === undefined ? given : [options.binding, ...given];
  if (binding === undefined || !counts.includes(args.length)) {
    const forms = [`kv ${name} <binding> ${usage}`, `kv ${name} ${usage} --binding <binding>`];
    throw usageError(`expected ${forms.map((form) => `\`${form.replace("  ", " ").trim()}\``).join(" or ")}`);
  }
  await run(session, () => open(binding), args, options);
}

async function get({ out }: Session, open: Open, [key = ""]: readonly string[], { text }: KeyOptions): Promise<void> {
  const kv = await open();
  const { value, metadata } = await called(EXIT.unavailable, () => kv.getWithMetadata(key, "arrayBuffer"));
  if (value === null) throw new CliError(EXIT.notFound, `not-found: there is no key "${key}"`);
  const bytes = new Uint8Array(value);
  if (out.isJson) return out.json({ key, value: toWire(bytes), metadata });
  if (!out.stdout.isTTY) {
    out.stdout.write(text === true ? `${new TextDecoder().decode(bytes)}\n` : bytes);
  } else if (text === true || "text" in toWire(bytes)) {
    out.line(printableLines(new TextDecoder().decode(bytes)));
  } else {
    out.note(`${formatBytes(bytes.byteLength)} of binary data: redirect the output to a file`);
  }
}

async function put(session: Session, open: Open, [key = "", text]: readonly string[], options: KeyOptions) {
  const { out } = session;
  const { path, ttl, expiration } = options;
  if ((text === undefined) === (path === undefined)) throw usageError("expected either a value or --path");
  const metadata = options.metadata === undefined ? undefined : parseMetadata(options.metadata);
  const value = text ?? (await readValue(session, path ?? "", VALUE_BYTES_MAX)).buffer;
  const kv = await open();
  await called(EXIT.unknownOutcome, () => kv.put(key, value, { expirationTtl: ttl, expiration, metadata }));
  if (out.isJson) out.json({ key });
  else out.line(`stored ${printable(key)}`);
}

async function remove({ out }: Session, open: Open, [key = ""]: readonly string[]): Promise<void> {
  const kv = await open();
  await called(EXIT.unknownOutcome, () => kv.delete(key));
  if (out.isJson) out.json({ key });
  else out.line(`deleted ${printable(key)}`);
}

/** Prints one JSON array, page by page, so that the memory does not grow with the namespace. */
async function list({ out, signal }: Session, open: Open, _: readonly string[], { prefix }: KeyOptions): Promise<void> {
  const kv = await open();
  let count = 0;
  for (let cursor: string | undefined, isComplete = false; !isComplete; ) {
    // Wrangler's proxy blocks during a call, so without this no signal handler would run until the last page.
    await yieldToEvents();
    signal.throwIfAborted();
    const page = await called(EXIT.unavailable, () => kv.list({ prefix, cursor }));
    const items = page.keys.map(
      (key) => `${count++ === 0 ? "[" : ","}\n  ${printableJson(key, 2).replaceAll("\n", "\n  ")}`,
    );
    out.stdout.write(items.join(""));
    isComplete = page.list_complete;
    cursor = page.list_complete ? undefined : page.cursor;
  }
  out.line(count === 0 ? "[]" : "\n]");
}

/**
 * Runs `call`, and turns its error into a `CliError`, by default with the exit code `otherwise`. RPC keeps only the
 * name and the message of an error, so this reads KV's status from the message. A status below 500 is a refusal.
 */
export async function called<T>(otherwise: CliError["exitCode"], call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    const { name, message } = error as Error;
    if (/^Worker ".*" not found/.test(message)) throw new CliError(EXIT.unreachable, message);
    const status = /^KV \w+ failed: (4\d\d|507)/.exec(message)?.[1];
    if (status === "429" || status === "507") throw new CliError(EXIT.unavailable, message);
    throw new CliError(name === "TypeError" || status !== undefined ? EXIT.usage : otherwise, message);
  }
}

function parseMetadata(text: string): unknown {
  try {
    // Also prints it, as `put` will. That overflows the stack if it is nested too deeply.
    const metadata: unknown = JSON.parse(text);
    JSON.stringify(metadata);
    return metadata;
  } catch (error) {
    if (error instanceof RangeError) throw usageError("--metadata is nested too deeply");
    throw usageError(`--metadata: expected JSON, such as '{"user": 7}'`);
  }
}
