// Pure. HTTP dates (RFC 9110 section 5.6.7). Recipients accept three forms, and senders use only the first:
//
//   Sun, 06 Nov 1994 08:49:37 GMT      IMF-fixdate
//   Sunday, 06-Nov-94 08:49:37 GMT     RFC 850
//   Sun Nov  6 08:49:37 1994           asctime
//
// JavaScript's own parser accepts other forms too, and its results depend on the runtime.

const WEEKDAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

const TIME = "(?<hour>\\d{2}):(?<minute>\\d{2}):(?<second>\\d{2})";
const MONTH = `(?<month>${MONTHS.join("|")})`;
const FORMS = [
  new RegExp(`^(?:${WEEKDAYS.join("|")}), (?<day>\\d{2}) ${MONTH} (?<year>\\d{4}) ${TIME} GMT$`),
  new RegExp(`^(?:Sun|Mon|Tues|Wednes|Thurs|Fri|Satur)day, (?<day>\\d{2})-${MONTH}-(?<year>\\d{2}) ${TIME} GMT$`),
  new RegExp(`^(?:${WEEKDAYS.join("|")}) ${MONTH} (?<day>[ \\d]\\d) ${TIME} (?<year>\\d{4})$`),
];

// biome-ignore lint/style/noRestrictedGlobals: used only as a calendar, with a given time; the clock is never read
const dateAt = (ms: number) => new Date(ms);

/**
 * Returns the milliseconds since the Unix epoch (negative for earlier dates), or undefined if the text is not a valid
 * date. Years in the RFC 850 form have two digits, and `nowMs` decides their century.
 */
export function parseHttpDateMs(text: string, nowMs: number): number | undefined {
  const trimmed = text.trim();
  // Most requests have no date. Returning early saves an isolate's first request from compiling the patterns.
  if (trimmed === "") return undefined;
  const fields = FORMS.map((form) => form.exec(trimmed)?.groups).find((groups) => groups !== undefined);
  if (fields === undefined) return undefined;
  const [hour, minute, second] = [Number(fields.hour), Number(fields.minute), Number(fields.second)];
  // Second 60 is a leap second.
  if (hour > 23 || minute > 59 || second > 60) return undefined;
  const timeMs = ((hour * 60 + minute) * 60 + second) * 1_000;
  const [month, day] = [MONTHS.indexOf(fields.month ?? ""), Number(fields.day)];
  const midnightMs = (year: number) => dateAt(0).setUTCFullYear(year, month, day);
  let year = Number(fields.year);
  if (fields.year?.length === 2) {
    // Takes the latest year that puts the date at most 50 years into the future.
    const lastYear = dateAt(nowMs).getUTCFullYear() + 50;
    year = lastYear - ((lastYear - year) % 100);
    if (midnightMs(year) + timeMs > dateAt(nowMs).setUTCFullYear(lastYear)) year -= 100;
  }
  // Refuses days that the month does not have. Otherwise, 30 February would become a day in March.
  return dateAt(midnightMs(year)).getUTCDate() === day ? midnightMs(year) + timeMs : undefined;
}

/** Formats milliseconds since the Unix epoch as IMF-fixdate. Fractions of a second are dropped. */
export function formatHttpDate(ms: number): string {
  return dateAt(ms).toUTCString();
}
