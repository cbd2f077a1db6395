/**
 * Work that a replica has begun and not finished, by kind. At rest, all counts are 0. A count that stays above 0 takes
 * room from later requests.
 */
export type WaitingWork = Readonly<Record<string, number>>;
