/** Consistency of a read, strongest first. A reply of a stronger level also satisfies every weaker one. */
export type ConsistencyLevel = "strong" | "bounded" | "eventual";

/** Where the near cache has found an answer: in the isolate's memory, or in the Cache API of its data centre. */
export type NearCacheTier = "isolate" | "data-centre";
