// Makes digests, HMACs and AES-GCM of `crypto.subtle` finish without a turn of the event loop, as they do in workerd.
//
// Race: Node computes them on other threads. Simulated time would run on meanwhile, and they would end in any order.

import { createCipheriv, createDecipheriv, createHash, createHmac, KeyObject, type webcrypto } from "node:crypto";

type Data = ArrayBuffer | ArrayBufferView;
type Key = webcrypto.CryptoKey;

const TAG_BYTES = 16;

export function bytesOf(data: Data): Uint8Array {
  return ArrayBuffer.isView(data)
    ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : new Uint8Array(data);
}

/** Replaces the method for the keys of one algorithm. */
function replace(
  method: "sign" | "encrypt" | "decrypt",
  algorithm: string,
  compute: (key: Key, data: Uint8Array, parameters: webcrypto.AesGcmParams) => Buffer[],
): void {
  const real = crypto.subtle[method];
  const instant = async (parameters: webcrypto.AesGcmParams, key: Key, data: Data) =>
    key.algorithm.name === algorithm && parameters.additionalData === undefined
      ? new Uint8Array(Buffer.concat(compute(key, bytesOf(data), parameters))).buffer
      : Reflect.apply(real, crypto.subtle, [parameters, key, data]);
  Object.assign(crypto.subtle, { [method]: instant });
}

const { importKey } = crypto.subtle;

Object.assign(crypto.subtle, {
  // `KeyObject.from` needs an extractable key.
  importKey: (...args: unknown[]) => Reflect.apply(importKey, crypto.subtle, args.with(3, true)),
  digest: async (algorithm: string | { name: string }, data: Data) => {
    const hash = createHash(typeof algorithm === "string" ? algorithm : algorithm.name);
    return new Uint8Array(hash.update(bytesOf(data)).digest()).buffer;
  },
});

replace("sign", "HMAC", (key, data) => {
  const { hash } = key.algorithm as webcrypto.HmacKeyAlgorithm;
  return [createHmac(hash.name, KeyObject.from(key)).update(data).digest()];
});

replace("encrypt", "AES-GCM", (key, data, { iv }) => {
  const cipher = createCipheriv("aes-256-gcm", KeyObject.from(key), bytesOf(iv));
  return [cipher.update(data), cipher.final(), cipher.getAuthTag()];
});

replace("decrypt", "AES-GCM", (key, data, { iv }) => {
  const decipher = createDecipheriv("aes-256-gcm", KeyObject.from(key), bytesOf(iv), { authTagLength: TAG_BYTES });
  decipher.setAuthTag(data.subarray(-TAG_BYTES));
  return [decipher.update(data.subarray(0, -TAG_BYTES)), decipher.final()];
});
