// Pure. An error that is part of normal operation, such as a call to a replica that was removed. It is not logged as a
// bug, and its message reaches the caller. So the message must contain no key or value.

export class ExpectedError extends Error {}
