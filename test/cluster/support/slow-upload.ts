// An upload that the server has begun to read, and that ends when the test wants.

import { once } from "node:events";
import { get, request } from "node:http";
import type { Endpoint } from "../../../cli/local/running.ts";

/** The value that the upload stores. */
export const UPLOADED = "begun, finished";

/** Returns a function that sends the rest of the value, and resolves with the status. */
export async function beginUpload({ url, token }: Endpoint, key: string): Promise<() => Promise<number | undefined>> {
  const headers = {
    Authorization: `Bearer ${token}`,
    "Idempotency-Key": crypto.randomUUID(),
    "Content-Length": String(UPLOADED.length),
  };
  const upload = request(`${url}/v1/kv/${key}`, { method: "PUT", headers });
  const status = new Promise<number | undefined>((resolve, reject) => {
    upload.on("response", (response) => resolve(response.resume().statusCode)).on("error", reject);
  });
  await new Promise<void>((resolve) => upload.write(UPLOADED.slice(0, 7), () => resolve()));
  // Servers accept connections in order. So when a later one has its answer, the upload has begun.
  const [response] = await once(get(`${url}/healthz`, { agent: false }), "response");
  response.resume();
  return () => {
    upload.end(UPLOADED.slice(7));
    return status;
  };
}
