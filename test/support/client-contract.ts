// Runs the client's contract (tools/contract/) under vitest.

import { describe, expect, test } from "vitest";
import { describeContract } from "../../tools/contract/client-contract.ts";
import type { ContractWorld } from "../../tools/contract/suite.ts";

/** The namespaces of the contract's tests. They must be empty when the suite begins. */
export const CONTRACT_NAMESPACES = Array.from({ length: 40 }, (_, at) => `contract-${at}`);

/**
 * `open`: called by each test. By default the tests run concurrently, so that they wait for real time to pass together.
 * `prefix`: precedes the namespaces, so that several suites can run against one cluster.
 */
export function contractSuite(open: () => ContractWorld, { concurrent = true, prefix = "" } = {}): void {
  const unused = CONTRACT_NAMESPACES.map((name) => prefix + name);
  /** A client with a namespace of its own. */
  const connect = (): ContractWorld => {
    const { halo, pass } = open();
    const namespace = unused.shift();
    if (namespace === undefined) throw new Error("the contract needs more CONTRACT_NAMESPACES");
    return { halo: halo.namespace(namespace), pass };
  };

  describe("the contract of the client", { concurrent }, () => describeContract({ test, expect, connect }));
}
