// Names the isolate in which this code runs. Objects of one class may share an isolate. If it dies, they die together.

let id: string | undefined;

/**
 * Returns a random id, which is the same for all code in this isolate. It is drawn at the first call, because the
 * platform allows no randomness while a module loads.
 */
export function isolateId(): string {
  id ??= crypto.randomUUID().slice(0, 8);
  return id;
}

/**
 * Returns the id of this isolate if `caller` is the id of another one, and undefined otherwise. On a developer's
 * machine, the edge and all objects share one isolate, so its id would say nothing about their placement.
 */
export function isolateSeenFrom(caller: string | undefined): string | undefined {
  return caller === undefined || caller === isolateId() ? undefined : isolateId();
}
