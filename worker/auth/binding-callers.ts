// Requests from Workers that hold a binding to Halo. They need no token, because only a Worker of the same account can
// have a binding, and its author has chosen to add it.

const bindingCallers = new WeakSet<Request>();

/** Marks a request that came through a binding. It needs no token, and has all permissions. */
export function fromBinding(request: Request): Request {
  bindingCallers.add(request);
  return request;
}

export function isFromBinding(request: Request): boolean {
  return bindingCallers.has(request);
}
