/** Consistency of a read, strongest first. A reply of a stronger level also satisfies every weaker one. */
export type ConsistencyLevel = "strong" | "bounded" | "eventual";
