// Accounts with passwords in D1. This file does not use Halo, so you can
// replace it with your own way to sign in.

export interface Credentials {
  readonly name: string;
  readonly password: string;
}

/** The most iterations that Workers allow for PBKDF2. */
const ITERATIONS = 100_000;
const encoder = new TextEncoder();

async function hashOf(password: string, salt: string): Promise<string> {
  const key = await crypto.subtle.importKey(
    "raw",
    encoder.encode(password),
    "PBKDF2",
    false,
    ["deriveBits"],
  );
  const algorithm = {
    name: "PBKDF2",
    hash: "SHA-256",
    salt: encoder.encode(salt),
    iterations: ITERATIONS,
  };
  return btoa(
    String.fromCharCode(
      ...new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, 256)),
    ),
  );
}

/** Returns the ID of the new user, or undefined if the name is taken. */
export async function createUser(
  db: D1Database,
  { name, password }: Credentials,
): Promise<string | undefined> {
  const id = crypto.randomUUID();
  const salt = crypto.randomUUID();
  const { meta } = await db
    .prepare(
      `INSERT INTO users (id, name, salt, hash) VALUES (?, ?, ?, ?)
       ON CONFLICT DO NOTHING`,
    )
    .bind(id, name, salt, await hashOf(password, salt))
    .run();
  return meta.changes > 0 ? id : undefined;
}

/** Returns the user's ID, or undefined if the name or the password is wrong. */
export async function verifyUser(
  db: D1Database,
  { name, password }: Credentials,
): Promise<string | undefined> {
  const user = await db
    .prepare("SELECT id, salt, hash FROM users WHERE name = ?")
    .bind(name)
    .first<{ id: string; salt: string; hash: string }>();
  const hash = await hashOf(
    password,
    user?.salt ?? "an unknown name takes as long",
  );
  if (user === null) return undefined;
  return crypto.subtle.timingSafeEqual(
    encoder.encode(hash),
    encoder.encode(user.hash),
  )
    ? user.id
    : undefined;
}
