// Pure. Writes the entries of docs/reference/error-codes.md and docs/reference/log-events.md. Each has its own heading,
// so that a link can point to it.

import { errorOf } from "../../client/wire/errors.ts";
import { PROBLEMS, type ProblemSlug } from "../../common/http/problem.ts";
import { LOG_EVENTS, type LogEvent } from "../../common/telemetry/log-events.ts";
import { CLIENT_EXPLANATIONS } from "./client-error-guide.ts";
import { EXPLANATIONS, type Explanation, PROBLEM_SECTIONS } from "./problem-guide.ts";

function entry(name: string, summary: string, facts: Readonly<Record<string, string>>): string {
  const items = Object.entries(facts).map(([label, text]) => `- **${label}** ${text}`);
  return `### \`${name}\`\n\n${summary}\n\n${items.join("\n")}`;
}

function errorEntry(slug: string, summary: string, { meaning, change = "No.", action }: Explanation): string {
  return entry(slug, summary, { "What happened:": meaning, "Did anything change?": change, "What to do:": action });
}

function problemEntry(slug: ProblemSlug): string {
  const { status, title } = PROBLEMS[slug];
  const summary = `${title}. Status ${status}, \`${errorOf(slug, status, {}).name}\`.`;
  return errorEntry(slug, summary, EXPLANATIONS[slug]);
}

export function problemEntries(): string {
  return Object.entries(PROBLEM_SECTIONS)
    .flatMap(([heading, listed]) => [`## ${heading}`, ...(Object.keys(listed) as ProblemSlug[]).map(problemEntry)])
    .join("\n\n");
}

export function clientErrorEntries(): string {
  return Object.entries(CLIENT_EXPLANATIONS)
    .map(([slug, explanation]) => errorEntry(slug, `\`${explanation.errorClass}\`.`, explanation))
    .join("\n\n");
}

export function eventEntries(): string {
  const eventEntry = ([name, { level, meaning, effect, action }]: [string, LogEvent]) =>
    entry(name, `Level: ${level}.`, { "What happened:": meaning, "Effect:": effect, "What to do:": action });
  return Object.entries(LOG_EVENTS)
    .flatMap(([heading, listed]) => [`## ${heading}`, ...Object.entries<LogEvent>(listed).map(eventEntry)])
    .join("\n\n");
}
