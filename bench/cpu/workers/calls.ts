// The data and the request handler that the measured Workers share. `/<name>/<count>` makes one kind of call `count` times.

export const SMALL = { id: 7, text: "v".repeat(1_000) };
export const LARGE = { id: 7, text: "v".repeat(100_000) };
export const BINARY = Uint8Array.from({ length: 1_000 }, (_, at) => 255 - (at % 251));
export const KEYS = Array.from({ length: 100 }, (_, at) => `key:${at}`);
export const BINARY_KEYS = KEYS.map((key) => `binary:${key}`);

let turn = 0;

export function nextKey(): string {
  return `key:${turn++ % KEYS.length}`;
}

/** Returns keys that no earlier call has used. */
export function newUrls(): string[] {
  return KEYS.map(
    (key) => `https://shop.example.com/products/outdoor/tents?sort=price&currency=EUR&page=${key}${turn++}`,
  );
}

export function isValue(found: unknown, wanted = SMALL): boolean {
  return (found as typeof SMALL | undefined)?.text.length === wanted.text.length;
}

export function areValues(found: readonly unknown[]): boolean {
  return found.length === KEYS.length && found.every((one) => isValue(one));
}

export function areBinary(found: readonly unknown[]): boolean {
  return found.length === KEYS.length && found.every((one) => (one as ArrayBuffer).byteLength === BINARY.length);
}

export function areAbsent(found: readonly unknown[]): boolean {
  return found.length === KEYS.length && found.every((one) => one === undefined);
}

export function failingLoader(): never {
  throw new Error("expected a hit");
}

/** A call resolves to false if its result is wrong. */
export type Calls<Store> = Readonly<Record<string, (store: Store) => Promise<unknown>>>;

export async function respond<Store>(url: string, store: Store, calls: Calls<Store>): Promise<Response> {
  const [name = "", count] = url.split("/").slice(3);
  const call = calls[name];
  if (call === undefined) return new Response("", { status: 404 });
  for (let left = Number(count); left > 0; left--)
    if ((await call(store)) === false) return new Response("", { status: 500 });
  return new Response("");
}
