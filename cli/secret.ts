import { randomBytes } from "node:crypto";

const SECRET_BYTES = 32;

/** Returns a root token, or the secret part of a scoped token. */
export function newSecret(): string {
  return randomBytes(SECRET_BYTES).toString("base64url");
}
