// Pure. Describes a JSON Schema of the OpenAPI document as Markdown tables.

import { markdownTable } from "../../../tools/scripts/markdown-table.ts";
import { anchorOf } from "./page.ts";

export interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly maxLength?: number;
  readonly maxItems?: number;
}

export const nameOf = (reference: string) => reference.slice(reference.lastIndexOf("/") + 1);
const variantsOf = (schema: Schema) => schema.oneOf ?? schema.anyOf;
const literal = (value: unknown) => `\`${JSON.stringify(value)}\``;

export function typeOf(schema: Schema): string {
  const { $ref, items, type = "any JSON" } = schema;
  if ($ref !== undefined) return `[${nameOf($ref)}](schemas.md#${anchorOf(nameOf($ref))})`;
  if (schema.const !== undefined) return literal(schema.const);
  if (schema.enum !== undefined) return schema.enum.map(literal).join(", ");
  if (items) return `array of ${typeOf(items)}`;
  return [...new Set(variantsOf(schema)?.map(typeOf) ?? [type].flat())].join(" or ");
}

/** Returns the description and the limits. It leaves out the limits that every safe integer meets. */
export function notesOf({ description, minimum, maximum, maxLength, maxItems }: Schema): string {
  const [min, max, characters, items] = [minimum, maximum, maxLength, maxItems].map((limit) =>
    limit === undefined || Math.abs(limit) === Number.MAX_SAFE_INTEGER ? undefined : limit.toLocaleString("en"),
  );
  const range = max ? `${min ? `From ${min} to` : "At most"} ${max}.` : minimum && min && `At least ${min}.`;
  const size = (characters && `At most ${characters} characters.`) ?? (items && `At most ${items} items.`);
  return [description, range, size].filter(Boolean).join(" ");
}

/** Returns a table of the fields, or one for each variant. */
export function describe(schema: Schema): string {
  const variants = variantsOf(schema);
  if (variants?.every(({ properties }) => properties)) {
    const tables = variants.map((variant, index) => `**${labelOf(variant, index)}**\n\n${describe(variant)}`);
    return [notesOf(schema), ...tables].join("\n\n");
  }
  const rows = rowsOf(schema, "");
  if (rows.length === 0) return `Type: ${typeOf(schema)}. ${notesOf(schema)}`;
  return `${notesOf(schema)}\n\n${markdownTable(["Field", "Type", "Description"], rows)}`.trim();
}

function labelOf({ properties = {} }: Schema, index: number): string {
  const [name, field] = Object.entries(properties).find(([, each]) => each.const !== undefined) ?? [];
  return field === undefined ? `Form ${index + 1}` : `With \`"${name}": ${JSON.stringify(field.const)}\``;
}

/**
 * Returns a table row for each field. A nested field is named by its whole path, such as `items[].key`, and the name of
 * an optional field ends in a question mark.
 */
function rowsOf(schema: Schema, at: string): string[][] {
  const { items, properties = {}, additionalProperties, required = [] } = schema;
  if (items) return rowsOf(items, `${at}[]`);
  const own = Object.entries(properties).flatMap(([name, field]) => {
    const path = at === "" ? name : `${at}.${name}`;
    return [
      [`\`${path}${required.includes(name) ? "" : "?"}\``, typeOf(field), notesOf(field)],
      ...rowsOf(field, path),
    ];
  });
  const values = typeof additionalProperties === "object" ? rowsOf(additionalProperties, `${at}.*`) : [];
  const rows = [...own, ...values, ...(variantsOf(schema) ?? []).flatMap((variant) => rowsOf(variant, at))];
  return [...new Map(rows.map((row) => [row.join(), row])).values()];
}
