// Replaces the globals whose results or timing differ from run to run. The Worker, the client and the test all use them.

import { bytesOf } from "../instant-crypto.ts";
import { SeededRandom } from "../random.ts";

/** Seeds `Math.random` and `crypto`. Returns the undo function. */
export function seedRandomness(seed: number): () => void {
  const [numbers, bytes] = [new SeededRandom(seed, "platform"), new SeededRandom(seed, "crypto")];
  const getRandomValues = <View extends ArrayBufferView>(view: View): View => {
    const target = bytesOf(view);
    for (let at = 0; at < target.length; at++) target[at] = bytes.below(256);
    return view;
  };
  const randomUUID = (): string => {
    const hex = getRandomValues(Buffer.alloc(15)).toString("hex");
    return hex.replace(/(.{8})(.{4})(.{3})(.{3})(.{12})/, "$1-$2-4$3-8$4-$5");
  };
  const { random } = Math;
  Math.random = () => numbers.next();
  // These shadow the methods of the prototypes.
  Object.assign(crypto, { getRandomValues, randomUUID });
  return () => {
    Math.random = random;
    Reflect.deleteProperty(crypto, "getRandomValues");
    Reflect.deleteProperty(crypto, "randomUUID");
  };
}
