// The pages of the site, in the order in which they teach. Add a new page here: the build fails for a page in docs/ that
// is missing. The sidebar shows each page's own title.

import type { Section } from "./site/page.ts";

/** The pages that are generated, or that are listed in another page. */
interface Found {
  readonly recipes: readonly string[];
  readonly entryPoints: readonly Section[];
  readonly http: readonly string[];
}

/** Titles for pages whose own title would be unclear in the sidebar. */
export const LABELS: Readonly<Record<string, string>> = {
  "README.md": "What is Halo?",
  "examples/README.md": "All recipes",
  "docs/reference/README.md": "Overview",
  "docs/reference/halo-cache.md": "Methods and functions",
};

const inFolder = (folder: string, names: readonly string[]) => names.map((name) => `docs/${folder}/${name}.md`);

const USER_SECTIONS: readonly Section[] = [
  {
    title: "Start",
    items: ["README.md", "docs/use/install.md", "docs/tutorial.md", "docs/pricing.md", "docs/comparison.md"],
  },
  {
    title: "Use the client",
    items: inFolder("use", [
      "client",
      "values",
      "caching",
      "purge",
      "counters",
      "locks",
      "rate-limits",
      "transactions",
      "conditional-writes",
      "many-keys",
      "codecs",
      "namespaces",
      "consistency",
      "errors",
      "outages",
      "testing",
    ]),
  },
  {
    title: "Guides",
    items: [
      ...inFolder("use", ["beside", "responses", "kv", "migrate-from-kv", "adapters", "frameworks"]),
      {
        title: "Homes",
        items: [
          ...inFolder("use", ["homes", "homes/sessions", "homes/rate-limits", "homes/responses"]),
          "docs/operate/homes.md",
        ],
      },
      {
        title: "Use Halo over HTTP",
        items: inFolder("use", [
          "http-access",
          "api",
          "http/writes",
          "http/fills",
          "http/many-keys",
          "http/purge",
          "http/locks",
        ]),
      },
    ],
  },
];

const DETAILS = inFolder("reference", [
  "limits",
  "times",
  "get-or-set",
  "edge-cases",
  "homes",
  "routes",
  "headers",
  "cost",
]);

export function navigation({ recipes, entryPoints, http }: Found): readonly Section[] {
  return [
    ...USER_SECTIONS,
    { title: "Recipes", items: recipes },
    {
      title: "Operate",
      items: inFolder("operate", [
        "first-deployment",
        "deploy",
        "standalone",
        "plan",
        "jurisdictions",
        "selftest",
        "local-clusters",
        "security",
        "console",
        "metrics",
        "sizing",
        "cluster",
        "backup",
        "upgrade",
        "compatibility",
        "container",
      ]),
    },
    {
      title: "Troubleshoot",
      items: [
        ...inFolder("operate", ["troubleshooting", "errors", "runbooks", "logs", "damage", "lost-region"]),
        "docs/faq.md",
      ],
    },
    {
      title: "Reference",
      items: [
        "docs/reference/README.md",
        ...entryPoints,
        { title: "HTTP API", items: http },
        { title: "Limits and details", items: DETAILS },
        ...inFolder("operate", ["cli", "settings"]),
        "docs/glossary.md",
      ],
    },
    {
      title: "Understand",
      items: inFolder("understand", [
        "failover",
        "architecture",
        "near-cache",
        "transactions",
        "correctness",
        "benchmarks",
      ]),
    },
    { title: "Project", items: ["CHANGELOG.md", "SECURITY.md"] },
  ];
}
