// Pure. What a release checks, and what it adds to the package. The sources name no address of the project, so that they
// are right in every fork. A release takes the address from the environment of its workflow.

import path from "node:path";

export interface Release {
  /** Such as `v0.1.0`. */
  readonly tag: string;
  /** The address of the repository's page, without a slash at the end. */
  readonly repositoryUrl: string;
}

/** The text of each file, by its path from the project's root. */
export type Files = ReadonlyMap<string, string>;

/** The files that state the version. Each pattern captures it. */
const VERSIONS = {
  "package.json": /^ {2}"version": "(.*)"/m,
  "package-lock.json": /^ {2}"version": "(.*)"/m,
  "common/version.ts": /^export const VERSION = "(.*)"/m,
  "examples/template/package.json": /"halo-cache": "\^(.*)"/,
  "CHANGELOG.md": /^## (\S+)/m,
};

/** Glob patterns of the files that `releaseProblems` needs. The Markdown files are those that users read. */
export const CHECKED_FILES = [...Object.keys(VERSIONS), "README.md", "{docs,examples}/**/*.md"];

/** Matches "is not on npm yet", "is not yet published to npm" and "until 0.1.0 is on npm", also across a line break. */
const NOT_ON_NPM = /\b(?:not|until)(?:\s+\S+){0,4}?\s+(?:on|published\s+to)\s+npm\b/gi;

/** Reads the variables that GitHub Actions sets. Throws if one is missing, or if the tag is not that of a version. */
export function releaseOf(environment: Readonly<Record<string, string | undefined>>): Release {
  const { GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: repository, GITHUB_REF_NAME: tag } = environment;
  if (!server || !repository || !tag)
    throw new Error("expected GITHUB_SERVER_URL, GITHUB_REPOSITORY and GITHUB_REF_NAME, which GitHub Actions sets");
  return { tag: checkedTag(tag), repositoryUrl: `${server}/${repository}` };
}

/** Returns `tag`, or throws unless it has the form v1.2.3. It refuses a pre-release, which would become `latest`. */
export function checkedTag(tag: string): string {
  if (!/^v\d+\.\d+\.\d+$/.test(tag)) throw new Error(`expected a tag such as v1.2.3, but got "${tag}"`);
  return tag;
}

/** Returns one message for each reason not to release these files under `tag`. */
export function releaseProblems(tag: string, files: Files): string[] {
  const version = tag.slice(1);
  const problems: string[] = [];
  for (const [file, pattern] of Object.entries(VERSIONS)) {
    const found = pattern.exec(files.get(file) ?? "")?.[1];
    if (found !== version) problems.push(`${file}: expected version ${version}, but found ${found ?? "none"}.`);
  }
  const heading = /^## .*/m.exec(files.get("CHANGELOG.md") ?? "")?.[0] ?? "";
  if (!/ \(\d{4}-\d\d-\d\d\)$/.test(heading))
    problems.push(`CHANGELOG.md: expected the date of the release, as in "## ${version} (YYYY-MM-DD)".`);
  for (const [file, text] of files) {
    if (!file.endsWith(".md") || file === "CHANGELOG.md") continue;
    for (const { index } of text.matchAll(NOT_ON_NPM)) {
      const line = text.slice(0, index).split("\n").length;
      problems.push(`${file}:${line}: remove the passage that says that the package is not on npm.`);
    }
  }
  return problems;
}

/** Adds the addresses to the text of package.json. npm refuses provenance if `repository` names another repository. */
export function withAddresses(manifest: string, { repositoryUrl }: Release): string {
  const addresses = {
    homepage: `${repositoryUrl}#readme`,
    bugs: { url: `${repositoryUrl}/issues` },
    repository: { type: "git", url: `git+${repositoryUrl}.git` },
  };
  return `${JSON.stringify({ ...JSON.parse(manifest), ...addresses }, null, 2)}\n`;
}

const CODE = /^ *(?<fence>`{3,})[\s\S]*?^ *\k<fence>|(?<ticks>`+)[\s\S]*?\k<ticks>/;
/** What precedes the target in an inline link or image, in a link definition, and in HTML. */
const BEFORE_TARGET = /\]\(|^\[(?!\^)[^\]\n]+\]: +|\b(?:href|src|srcset)="/;
const CODE_OR_LINK = new RegExp(`${CODE.source}|(?<=${BEFORE_TARGET.source})(?<target>[^\\s)"]+)`, "gm");
const NOT_A_FILE = /^(?:[a-z][a-z\d+.-]*:|\/\/|#)/i;
const IMAGE = /\.(?:avif|gif|jpe?g|png|svg|webp)$/i;

/**
 * Makes the links and images of the README absolute. They point at the tag, so that the page of a version on npm shows
 * the documentation of that version. Code stays as it is.
 */
export function withAbsoluteLinks(readme: string, { repositoryUrl, tag }: Release): string {
  return readme.replaceAll(CODE_OR_LINK, (found, ...rest) => {
    const { target }: { readonly target?: string } = rest.at(-1);
    if (target === undefined || NOT_A_FILE.test(target)) return found;
    return `${repositoryUrl}/${IMAGE.test(target) ? "raw" : "blob"}/${tag}${path.posix.join("/", target)}`;
  });
}

/** The glob pattern of the sources from which the package is built. */
export const PACKAGED_SOURCES = "{cli,client,common,console,durable,routing,settings,testing,worker}/**/*.{ts,tsx}";

const CITED_PAGE = /(?<![\w/.-])docs\/[\w/-]+\.md\b/g;

/**
 * Replaces each path of a documentation page in a source file with the page's URL, because the package does not contain
 * the pages.
 */
export function withPageAddresses(source: string, { repositoryUrl, tag }: Release): string {
  return source.replaceAll(CITED_PAGE, (page) => `${repositoryUrl}/blob/${tag}/${page}`);
}
