// Pure. How the site's search ranks its results, and what some queries must find first. The build checks those queries
// against the finished index.
//
// A result is one section of a page. A match in the page's topic counts most, then one in the section's heading, then one
// in its text. VitePress sends the functions in its options to the browser as source text, so they can use no name from outside.

import type { Options, SearchOptions } from "minisearch";

/** Words for a page's subject that its title lacks. Its topic is its title and these words. */
const KEYWORDS: Readonly<Record<string, string>> = {
  "use/install": "installation setup init start",
  "use/values": "expire expiry expiration",
  pricing: "price cost bill",
  "understand/failover": "high availability election",
  "operate/backup": "backup export",
  "operate/restore": "import",
  "operate/roll-back": "rollback downgrade",
  "operate/monitoring": "alert prometheus grafana",
  "operate/resize": "scale scaling",
  "operate/status": "status doctor",
  "operate/tokens": "authentication",
  "operate/troubleshooting": "runbook",
  "operate/runbooks/lost-region": "disaster recovery",
  "understand/autopilot": "autopilot",
  "understand/benchmarks": "latency performance",
};

/** The page that each query must find first. */
export const FIRST_RESULTS: Readonly<Record<string, string>> = {
  pricing: "pricing",
  price: "pricing",
  cost: "pricing",
  ttl: "use/values",
  expire: "use/values",
  install: "use/install",
  installing: "use/install",
  failover: "understand/failover",
  lock: "use/locks",
  "rate limit": "use/rate-limits",
  "rate limiting": "use/rate-limits",
  counter: "use/counters",
  transaction: "use/transactions",
  purge: "use/purge",
  namespace: "use/namespaces",
  consistency: "use/consistency",
  home: "use/homes",
  migrate: "use/migrate-from-kv",
  session: "recipes/sessions",
  deploy: "operate/deploy",
  backup: "operate/backup",
  restore: "operate/restore",
  upgrade: "operate/upgrade",
  rollback: "operate/roll-back",
  token: "operate/tokens",
  troubleshoot: "operate/troubleshooting",
  metrics: "reference/metrics",
  "unknown-outcome": "reference/error-codes",
  replica_erased: "reference/log-events",
};

interface Section {
  /** Its address, such as `/use/locks.html#locks`. */
  readonly id: string;
  readonly title: string;
  /** The headings above it. The first section of a page has none. */
  readonly titles: readonly string[];
  readonly text: string;
}

/** Returns the options of MiniSearch for a site that is served under the path `base`. */
export function searchOf(base: string): { readonly options: Options; readonly searchOptions: SearchOptions } {
  return {
    options: {
      fields: ["topic", "title", "titles", "text"],
      storeFields: ["title", "titles"],
      // The browser never calls this function, because it only reads the index.
      extractField: (section: Section, field: string) => {
        if (field !== "topic") return section[field as keyof Section] as string;
        return section.titles.length > 0 ? "" : `${section.title} ${KEYWORDS[pageOf(section.id, base)] ?? ""}`;
      },
      // "locks" and "locking" are the same word as "lock".
      processTerm: (term: string) => term.toLowerCase().replace(/(?<=\w{4})ing$|(?<=\w{2}[^siu])s$/, ""),
    },
    searchOptions: {
      combineWith: "AND",
      prefix: true,
      // Only a long word may have a typo. Otherwise "lock" would also find "clock" and "block".
      fuzzy: (term: string) => (term.length > 5 ? 0.2 : false),
      boost: { topic: 16, title: 4, text: 1, titles: 1 },
      // A guide comes before a recipe, and both before the many sections of the reference that have the same word.
      boostDocument: (id: string) => (/\/(?:reference|project)\//.test(id) ? 0.5 : /\/recipes\//.test(id) ? 0.7 : 1),
    },
  };
}

/** Returns the page of a section's address, such as `use/locks`. */
export function pageOf(id: string, base: string): string {
  return id.slice(base.length).replace(/(?:\.html)?(?:#.*)?$/, "");
}
