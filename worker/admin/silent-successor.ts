// Pure. The one reason for a stopped shard that a replacement fixes although the shard has a single replica.

/** The `cannotCommit` of a shard whose only listed replica does not answer, while its predecessor is still the voter. */
export const SILENT_SUCCESSOR = "its new replica does not answer, and the former one still has the data";
