// The configuration of VitePress. main.ts writes its input first, so start it with `npm run docs:dev` or `docs:build`.

import { readFileSync } from "node:fs";
import { type DefaultTheme, defineConfig, type MarkdownRenderer } from "vitepress";
import { searchOf } from "./search.ts";
import { addCommandTabs } from "./site/command-tabs.ts";
import { anchorOf } from "./site/page.ts";
import { BASE, DESCRIPTION, REPOSITORY, SIDEBAR_FILE, STAGED } from "./site/places.ts";
import { markTables } from "./site/tables.ts";

const sidebar: DefaultTheme.SidebarItem[] = JSON.parse(readFileSync(SIDEBAR_FILE, "utf8"));

const linksOf = ({ link, items = [] }: DefaultTheme.SidebarItem): string[] => (link ? [link] : items.flatMap(linksOf));

/** The top bar leads to the first page of these sections. */
const nav = sidebar
  .filter(({ text = "" }) => ["Guides", "Recipes", "Operate", "Reference"].includes(text))
  .map((section) => {
    const links = linksOf(section);
    return { text: section.text ?? "", link: links[0] ?? "", activeMatch: `^(?:${links.join("|")})$` };
  });

/**
 * Matches the inline HTML that a page may use. Other words in angle brackets, such as `<key>`, are escaped, because Vue
 * would take them for elements that are never closed.
 */
const INLINE_HTML = /^<(?:!--|\/?(?:a|b|br|code|details|em|i|img|kbd|picture|source|strong|sub|summary|sup)[\s/>])/;

/** Renders plain Markdown, without the templates of Vue. A `mermaid` block is a diagram, as on GitHub. */
function likeGitHub(markdown: MarkdownRenderer): void {
  const { rules } = markdown.renderer;
  const { fence } = rules;
  rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index] ?? { info: "", content: "" };
    if (info.trim() === "mermaid") return `<MermaidDiagram source="${encodeURIComponent(content)}" />`;
    const html = fence?.(tokens, index, ...rest) ?? "";
    return info.trim() === "text" && /.{92}/.test(content) ? `<div class="wide-output">${html}</div>` : html;
  };
  rules.html_inline = (tokens, index) => {
    const html = tokens[index]?.content ?? "";
    return INLINE_HTML.test(html) ? html : markdown.utils.escapeHtml(html);
  };
  for (const name of ["text", "code_inline"]) {
    const render = rules[name];
    rules[name] = (...all) => (render?.(...all) ?? "").replaceAll("{{", "&#123;&#123;");
  }
}

/** Renders a page for the search index. It leaves out the npm and pnpm tabs, which would index each command twice. */
const renderForSearch: DefaultTheme.LocalSearchOptions["_render"] = (text, env, markdown) => {
  const html = markdown.render(text, Object.assign(env, { withoutTabs: true }));
  return env.frontmatter?.search === false ? "" : html;
};

export default defineConfig({
  title: "Halo",
  description: DESCRIPTION,
  lang: "en",
  base: BASE,
  srcDir: STAGED,
  srcExclude: ["public/**"],
  // Keeps the sidebar in one file instead of in every page.
  metaChunk: true,
  ignoreDeadLinks: "localhostLinks",
  head: [["link", { rel: "icon", type: "image/svg+xml", href: `${BASE}icon.svg` }]],
  markdown: {
    anchor: { slugify: anchorOf },
    // This extension would remove `{key}` from the end of a line.
    attrs: { disable: true },
    config: (markdown) => void markdown.use(likeGitHub).use(markTables).use(addCommandTabs),
  },
  // Allows large chunks without a warning. The largest is the search index, which loads only when the search opens.
  vite: { build: { chunkSizeWarningLimit: 3000, reportCompressedSize: false } },
  themeConfig: {
    logo: { src: "/icon.svg", alt: "" },
    nav,
    sidebar,
    outline: [2, 3],
    socialLinks: REPOSITORY === undefined ? undefined : [{ icon: "github", link: REPOSITORY }],
    search: {
      provider: "local",
      options: { detailedView: true, miniSearch: searchOf(BASE), _render: renderForSearch },
    },
    footer: { message: `Released under the MIT licence. For language models: <a href="${BASE}llms.txt">llms.txt</a>` },
  },
});
