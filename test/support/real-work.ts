// Tells virtual time when to stand still. Race: Node reads files and computes signatures on other threads. If virtual
// time ran on meanwhile, the speed of the machine would decide whether a deadline passes first.

/** File operations, and code that waits for the next turn of the event loop. */
const REAL_WORK = /^(?:FSReq|CloseReq|FileHandleCloseReq|Immediate)/;

/** Node does not list these among its active resources. */
let cryptoJobs = 0;
for (const name of ["importKey", "sign", "verify"] as const) {
  const real: (...args: never[]) => Promise<unknown> = crypto.subtle[name];
  const counted = (...args: never[]) => {
    cryptoJobs++;
    return real.apply(crypto.subtle, args).finally(() => cryptoJobs--);
  };
  Object.assign(crypto.subtle, { [name]: counted });
}

export function hasRealWork(): boolean {
  return cryptoJobs > 0 || process.getActiveResourcesInfo().some((type) => REAL_WORK.test(type));
}
