// Pure. Turns the value of a variable into a text that differs whenever the value's data does. It runs no getter and no
// method of the application's objects, because either may have effects, or be a call to another Worker.

/** The most members of one value, and the most characters of its text. */
export const MEMBERS_MAX = 4_096;
export const CHARS_MAX = 65_536;
/** The most members that count of a handle, such as that of an ORM. Its other members are machinery, and may be many. */
const HANDLE_MEMBERS_MAX = 512;

type Member = readonly [name: unknown, value: unknown];

/** The data of a value, or one handle in it. Each has its own limit, so a handle takes no room from the data beside it. */
interface Scope {
  membersLeft: number;
  /** The objects that have been visited, with their places in the queue. Handles share them, as they may share a database. */
  readonly positions: Map<unknown, number>;
}

/**
 * Returns the text, or undefined if the value is too large, or has a promise anywhere but deep in a handle. Members are visited breadth
 * first, so the text of a large handle has its nearest members.
 */
export function variableText(root: unknown): string | undefined {
  const data: Scope = { membersLeft: MEMBERS_MAX, positions: new Map() };
  const positions = new Map<unknown, number>();
  const queue: (readonly [unknown, Scope])[] = [[root, data]];
  let text = "";
  for (const [at, [value, outer]] of queue.entries()) {
    if (outer === data && value instanceof Promise) return undefined;
    const known = outer.positions.get(value);
    const members = known === undefined ? membersOf(value) : undefined;
    if (members === undefined) text += known === undefined ? `${leafText(value)} ` : `@${known} `;
    else {
      outer.positions.set(value, at);
      const isNewHandle = outer === data && isHandle(value, members);
      if (isNewHandle && members.some(([, member]) => member instanceof Promise)) return undefined;
      const scope = isNewHandle ? { membersLeft: HANDLE_MEMBERS_MAX, positions: positions.set(value, at) } : outer;
      const counted = members.slice(0, scope.membersLeft);
      if (scope === data && counted.length < members.length) return undefined;
      scope.membersLeft -= counted.length;
      text += `${Array.isArray(value) ? "[" : "{"}${counted.length} `;
      for (const [name, member] of counted) queue.push([name, scope], [member, scope]);
    }
    if (text.length > CHARS_MAX) return undefined;
  }
  return text;
}

/** Only machinery is an instance of a class that holds a function, or that holds an instance which holds it. */
function isHandle(value: unknown, members: readonly Member[]): boolean {
  return isInstance(value) && members.some(([, member]) => isMachinery(member, value));
}

function isMachinery(member: unknown, holder: unknown): boolean {
  if (typeof member === "function") return true;
  return isInstance(member) && dataMembers(member).some(([, inner]) => inner === holder);
}

function isInstance(value: unknown): value is object {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  return ![Object.prototype, null].includes(Object.getPrototypeOf(value));
}

/** Returns the members of an object, or undefined for any other value. A list ends just after the limit. */
function membersOf(value: unknown): readonly Member[] | undefined {
  if (typeof value !== "object" || value === null || LEAF_TYPES.some((type) => value instanceof type)) return undefined;
  if (Array.isArray(value) && value.length > MEMBERS_MAX) return firstOf(value.entries());
  if (value instanceof Map || value instanceof Set || value instanceof Headers) return firstOf(value.entries());
  if (ArrayBuffer.isView(value))
    return firstOf(new Uint8Array(value.buffer, value.byteOffset, value.byteLength).entries());
  if (value instanceof ArrayBuffer) return firstOf(new Uint8Array(value).entries());
  const members = dataMembers(value);
  // An event emitter, such as the client of a database, holds a live connection. Its texts say where that leads, and
  // its other members change with each query.
  const isEmitter = isInstance(value) && Object.hasOwn(value, "_events");
  return isEmitter ? members.filter(([, member]) => typeof member === "string") : members;
}

function dataMembers(value: object): readonly Member[] {
  return Object.getOwnPropertyNames(value).flatMap((name) => {
    const descriptor = Object.getOwnPropertyDescriptor(value, name);
    return descriptor !== undefined && "value" in descriptor ? [[name, descriptor.value] as const] : [];
  });
}

function firstOf(entries: Iterable<Member>): readonly Member[] {
  const members: Member[] = [];
  for (const entry of entries) if (members.push(entry) > MEMBERS_MAX) break;
  return members;
}

/** The built-in types whose text has all their data. */
const LEAF_TYPES = [Date, URL, URLSearchParams, RegExp, Intl.Locale, String, Number, Boolean];

function leafText(value: unknown): string {
  if (typeof value === "function") return "function";
  const text = value instanceof Date ? `${value.getTime()}` : String(value);
  return `${typeof value}${text.length}:${text}`;
}
