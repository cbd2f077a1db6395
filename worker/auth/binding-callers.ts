// Requests from Workers that hold a binding to Halo. They need no token, because only a Worker of the same account can
// have a binding, and its author has chosen to add it.

const bindingCallers = new WeakSet<Request>();

/** Marks a request that came through a binding. The gate then admits it with all rights. */
export function fromInside(request: Request): Request {
  bindingCallers.add(request);
  return request;
}

export function isFromInside(request: Request): boolean {
  return bindingCallers.has(request);
}
