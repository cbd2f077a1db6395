// Gives every property test the same inputs in each run, so that only a change of the code can fail it.
// FC_SEED chooses other inputs: a whole number, or `random`. A failure prints its seed.

import fc from "fast-check";
import { scaled } from "./effort.ts";

const { FC_SEED = "1" } = process.env;
if (!/^(-?\d+|random)$/.test(FC_SEED)) throw new Error(`FC_SEED is "${FC_SEED}": expected a whole number or random`);

// Most properties take milliseconds, so a low effort leaves them all their inputs. An expensive one sets `numRuns`.
fc.configureGlobal({ numRuns: scaled(100, 100), ...(FC_SEED === "random" ? {} : { seed: Number(FC_SEED) }) });
