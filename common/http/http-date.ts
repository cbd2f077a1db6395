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

const SECOND_MS = 1_000;
const DAY_SECONDS = 86_400;
const DAY_MS = DAY_SECONDS * SECOND_MS;

interface Day {
  readonly year: number;
  /** The month, from 0 to 11. */
  readonly month: number;
  readonly day: number;
}

/**
 * Returns the milliseconds since the Unix epoch, negative for earlier dates. Undefined: the text is no valid date.
 * Years in the RFC 850 form have two digits, and `nowMs` decides their century.
 */
export function parseHttpDateMs(text: string, nowMs: number): number | undefined {
  const trimmed = text.trim();
  const fields = FORMS.map((form) => form.exec(trimmed)?.groups).find((groups) => groups !== undefined);
  if (fields === undefined) return undefined;
  const [hour, minute, second] = [Number(fields.hour), Number(fields.minute), Number(fields.second)];
  // Second 60 is a leap second.
  if (hour > 23 || minute > 59 || second > 60) return undefined;
  const timeMs = ((hour * 60 + minute) * 60 + second) * SECOND_MS;
  const date = { year: Number(fields.year), month: MONTHS.indexOf(fields.month ?? ""), day: Number(fields.day) };
  const year = fields.year?.length === 2 ? fullYear(date, timeMs, nowMs) : date.year;
  const days = daysSinceEpoch({ ...date, year });
  // Refuses days that the month does not have. Otherwise, 30 February would become a day in March.
  return dayAt(days).day === date.day ? days * DAY_MS + timeMs : undefined;
}

/** Completes a year of two digits: the latest year that puts the date at most 50 years into the future. */
function fullYear(date: Day, timeMs: number, nowMs: number): number {
  const today = dayAt(Math.floor(nowMs / DAY_MS));
  const latestMs = daysSinceEpoch({ ...today, year: today.year + 50 }) * DAY_MS + (nowMs % DAY_MS);
  const year = today.year + 50 - ((today.year + 50 - date.year) % 100);
  return daysSinceEpoch({ ...date, year }) * DAY_MS + timeMs > latestMs ? year - 100 : year;
}

/**
 * Formats a time as IMF-fixdate. `ms`: milliseconds since the Unix epoch, in years of up to four digits. Fractions of a
 * second are dropped.
 */
export function formatHttpDate(ms: number): string {
  const days = Math.floor(ms / DAY_MS);
  const seconds = Math.floor(ms / SECOND_MS) - days * DAY_SECONDS;
  const { year, month, day } = dayAt(days);
  const [hour, minute] = [Math.floor(seconds / 3_600), Math.floor(seconds / 60) % 60];
  // The Unix epoch was a Thursday.
  const weekday = WEEKDAYS[(((days + 4) % 7) + 7) % 7];
  const time = `${twoDigits(hour)}:${twoDigits(minute)}:${twoDigits(seconds % 60)}`;
  return `${weekday}, ${twoDigits(day)} ${MONTHS[month]} ${String(year).padStart(4, "0")} ${time} GMT`;
}

function twoDigits(number: number): string {
  return number < 10 ? `0${number}` : String(number);
}

// The Gregorian calendar, with years that begin in March, so that the leap day is the last day of its year. From Howard
// Hinnant, "chrono-Compatible Low-Level Date Algorithms". An era is 400 years, after which the calendar repeats.

const ERA_DAYS = 146_097;
/** Days from 1 March of the year 0 to the Unix epoch. */
const DAYS_BEFORE_EPOCH = 719_468;

function daysSinceEpoch({ year, month, day }: Day): number {
  const marchYear = month < 2 ? year - 1 : year;
  const era = Math.floor(marchYear / 400);
  const yearOfEra = marchYear - era * 400;
  const dayOfYear = Math.floor((153 * ((month + 10) % 12) + 2) / 5) + day - 1;
  const dayOfEra = yearOfEra * 365 + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100) + dayOfYear;
  return era * ERA_DAYS + dayOfEra - DAYS_BEFORE_EPOCH;
}

function dayAt(days: number): Day {
  const since = days + DAYS_BEFORE_EPOCH;
  const era = Math.floor(since / ERA_DAYS);
  const dayOfEra = since - era * ERA_DAYS;
  const leapDays = Math.floor(dayOfEra / 1_460) - Math.floor(dayOfEra / 36_524) + Math.floor(dayOfEra / 146_096);
  const yearOfEra = Math.floor((dayOfEra - leapDays) / 365);
  const dayOfYear = dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100));
  const marchMonth = Math.floor((5 * dayOfYear + 2) / 153);
  const month = (marchMonth + 2) % 12;
  const year = era * 400 + yearOfEra + (month < 2 ? 1 : 0);
  return { year, month, day: dayOfYear - Math.floor((153 * marchMonth + 2) / 5) + 1 };
}
