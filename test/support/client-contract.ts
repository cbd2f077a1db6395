// Runs the client's contract (verification/contract/) under vitest.

import { describe, expect, test } from "vitest";
import { describeContract } from "../../verification/contract/client-contract.ts";
import type { ContractWorld } from "../../verification/contract/suite.ts";

/**
 * `open`: called by each test. By default the tests run concurrently, so that they wait for real time to pass together.
 * `prefix`: precedes the namespaces, which must be empty, so that several suites can run against one cluster.
 */
export function contractSuite(open: () => ContractWorld, { concurrent = true, prefix = "" } = {}): void {
  let used = 0;
  /** A client with a namespace of its own. */
  const connect = (): ContractWorld => {
    const { halo, pass } = open();
    const namespace = `${prefix}contract-${used++}`;
    return { halo: halo.namespace(namespace), pass };
  };

  describe("the contract of the client", { concurrent }, () => describeContract({ test, expect, connect }));
}
