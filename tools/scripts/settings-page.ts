// Pure. Generates two texts from the table of settings: docs/operate/settings.md, and the descriptions in package.json,
// which "Deploy to Cloudflare" shows beside each field.

import { REGIONS } from "../../routing/regions/region.ts";
import { SETTING_NAMES, type SettingName } from "../../settings/read.ts";
import { SETTINGS, type Setting } from "../../settings/table.ts";
import { markdownTable } from "./markdown-table.ts";

const HEAD = `# Settings

Set variables in your Wrangler configuration, and secrets with \`npx wrangler secret put <name>\`. Local clusters read
the environment, except for root tokens. An invalid value makes every request fail; \`npx halo-cache doctor\` explains why.

Regions: ${REGIONS.join(", ")}.

<!-- Written by npm run generate from settings/table.ts -->
`;

const TITLES = ["Setting", "Default", "Values", "Description"] as const;

export function settingsPage(): string {
  const [variables, secrets] = [false, true].map((wanted) =>
    SETTING_NAMES.filter((name) => (settingOf(name).isSecret === true) === wanted),
  );
  return [HEAD, "## Variables\n", table(variables), "\n## Secrets\n", table(secrets), ""].join("\n");
}

/** Returns the descriptions for package.json. `names`: the settings for which the user is asked. */
export function bindingDescriptions(names: readonly string[]): Record<string, { readonly description: string }> {
  const asked = SETTING_NAMES.filter((name) => names.includes(name));
  return Object.fromEntries(asked.map((name) => [name, { description: descriptionOf(name) }]));
}

function descriptionOf(name: SettingName): string {
  const { help, kind } = settingOf(name);
  return `${help} Expected: ${kind.expected}.`;
}

function settingOf(name: SettingName): Setting {
  return SETTINGS[name];
}

function table(names: readonly SettingName[] = []): string {
  const rows = names.map((name) => {
    const { default: fallback, kind, help } = settingOf(name);
    return [`\`${name}\``, fallback === "" ? "" : `\`${fallback}\``, kind.summary ?? kind.expected, help];
  });
  return markdownTable(TITLES, rows);
}
