// Thrown when stored data has changed since it was written, by a fault of the disk or a bug. The replica must serve
// nothing that depends on this data. Platform-free.

export class DamagedStorageError extends Error {
  override readonly name = "DamagedStorageError";
}
