// Shows a user's commands with tabs for npm and pnpm. The pages have plain `sh` blocks, which GitHub can show too.

import type { MarkdownRenderer } from "vitepress";
import { isForClone, withPnpm } from "./pnpm.ts";

type Token = ReturnType<MarkdownRenderer["parse"]>[number];

/** The tokens of `::: code-group` in VitePress. */
const [OPEN, CLOSE] = ["container_code-group_open", "container_code-group_close"];

const isCommands = ({ type, info }: Token) => type === "fence" && info.trim() === "sh";

/** Replaces each block that can be translated with a code group, unless the page is rendered with `withoutTabs`. */
export function addCommandTabs(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push("command-tabs", (state) => {
    if (state.env?.withoutTabs || isForClone(state.tokens.filter(isCommands).map(({ content }) => content))) return;
    const tab = (name: string, content: string) =>
      Object.assign(new state.Token("fence", "code", 0), { info: `sh [${name}]`, content });
    let isInGroup = false;
    state.tokens = state.tokens.flatMap((token) => {
      if (token.type === OPEN || token.type === CLOSE) isInGroup = token.type === OPEN;
      const pnpm = isCommands(token) && !isInGroup ? withPnpm(token.content) : undefined;
      if (pnpm === undefined) return [token];
      const tabs = [tab("npm", token.content), tab("pnpm", pnpm)];
      return [new state.Token(OPEN, "div", 1), ...tabs, new state.Token(CLOSE, "div", -1)];
    });
  });
}
