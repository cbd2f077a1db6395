// Pure. The milliseconds between two views in an event stream. Each view calls every replica. These constants have
// their own file, so that the CLI and Workers without the admin routes can import them without loading the schemas.

export const EVENTS_INTERVAL_MS_MIN = 500;
export const EVENTS_INTERVAL_MS_MAX = 10_000;
export const EVENTS_INTERVAL_MS_DEFAULT = 1_000;

/** The limits for the event streams of one isolate. */
export const EVENT_STREAMS = { max: 16, ofOneMax: 6, lostAfterMs: 3 * EVENTS_INTERVAL_MS_MAX };
