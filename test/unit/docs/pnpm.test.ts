// The pnpm tab that the documentation site adds to a block of commands.

import { expect, test } from "vitest";
import { isForClone, withPnpm } from "../../../docs/.vitepress/site/pnpm.ts";

test.each([
  ["npm install halo-cache hono@4", "pnpm add halo-cache hono@4"],
  ["npm install --save-dev wrangler", "pnpm add --save-dev wrangler"],
  ["npm install   # once", "pnpm install   # once"],
  ["npm create cloudflare@latest -- --template halo", "pnpm create cloudflare@latest --template halo"],
  ["npm init -y\nnpm pkg set type=module", "pnpm init\npnpm pkg set type=module"],
  ["npx halo-cache init\nnpx wrangler deploy", "pnpm exec halo-cache init\npnpm exec wrangler deploy"],
  ["npx halo-cache@latest init", "pnpm dlx halo-cache@latest init"],
  ["npx create-hono app", "pnpm dlx create-hono app"],
  ["npx cf init && npx cf dev", "pnpm dlx cf init && pnpm exec cf dev"],
  ["A=b npx vite build   # not npx tsc", "A=b pnpm exec vite build   # not npx tsc"],
  ["cat a | npx halo-cache set a \\\n  --ttl 60s | jq .", "cat a | pnpm exec halo-cache set a \\\n  --ttl 60s | jq ."],
])("%j becomes %j", (npm, pnpm) => {
  expect(withPnpm(`${npm}\n`)).toBe(`${pnpm}\n`);
});

test.each([
  ["a script of the repository", "npx wrangler login\nnpm run trial"],
  ["output", "$ cd app && npx halo-cache get a\nhello"],
  ["an unknown option of npm", "npm install --legacy-peer-deps hono"],
  ["an option of npx", "npx --yes halo-cache init"],
  ["no command of npm", "curl localhost:8787   # after npx wrangler dev"],
])("a block with %s gets no tabs", (_what, block) => {
  expect(withPnpm(block)).toBeUndefined();
});

test("a page that starts a cluster in a clone gets no tabs, unless it also installs Halo", () => {
  expect(isForClone(["npm run cluster", "npx halo-cache status"])).toBe(true);
  expect(isForClone(["npm ci && npm start", "npm install halo-cache"])).toBe(false);
  expect(isForClone(["npm run build", "npx wrangler deploy"])).toBe(false);
});
