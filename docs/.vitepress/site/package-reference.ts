// The reference of the package's entry points, which TypeDoc generates from their docstrings.

import { globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import {
  Application,
  Comment,
  type CommentDisplayPart,
  CommentTag,
  type Context,
  Converter,
  DeclarationReflection,
  type ProjectReflection,
  type Reflection,
  ReflectionKind,
  type TypeDocOptions,
} from "typedoc";
import type { PluginOptions } from "typedoc-plugin-markdown";
import { ENTRY_POINTS } from "../../../tools/scripts/entry-points.ts";
import type { Page, Section } from "./page.ts";
import { ROOT } from "./places.ts";
import { defineUnexportedTypes, spellOutArguments, undefinedTypes } from "./signatures.ts";

const FOLDER = "docs/reference";
const CLIENT = "halo-cache";
const ERRORS = "errors";
const TYPES = "types";

const OPTIONS: TypeDocOptions & PluginOptions = {
  plugin: ["typedoc-plugin-markdown"],
  entryPoints: Object.values(ENTRY_POINTS).map((source) => path.posix.join(ROOT, source)),
  tsconfig: path.join(ROOT, "docs/.vitepress/tsconfig.reference.json"),
  // `npm run check` checks the types, with a newer compiler than TypeDoc can use.
  skipErrorChecking: true,
  validation: { notExported: false },
  logLevel: "Warn",
  readme: "none",
  router: "module",
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  sort: ["source-order"],
  groupOrder: ["Classes", "Functions", "Variables", "Properties", "Constructors", "*"],
  preservedTypeAnnotationTags: ["@throws"],
  // TypeDoc numbers equal names in another way than VitePress, so its links need anchors of their own.
  useHTMLAnchors: true,
  anchorPrefix: "api-",
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  expandParameters: true,
  expandObjects: true,
  sanitizeComments: true,
  parametersFormat: "table",
  propertiesFormat: "table",
  typeDeclarationFormat: "table",
  tableColumnSettings: { hideDefaults: true, hideInherited: true, hideModifiers: true, hideOverrides: true },
};

export async function packageReference(): Promise<{ pages: readonly Page[]; sections: readonly Section[] }> {
  const pages = withoutUnusedAnchors(await generate()).map(({ file, text }) => ({ file, text: compact(text) }));
  const fileOf = (name: string) => `${FOLDER}/${name}.md`;
  const others = Object.keys(ENTRY_POINTS).filter((name) => name !== CLIENT);
  const isAdapter = (name: string) => ENTRY_POINTS[name]?.startsWith("client/adapters/");
  const sections = [
    { title: "Client", items: [CLIENT, ERRORS, TYPES].map(fileOf) },
    { title: "Other entry points", items: others.filter((name) => !isAdapter(name)).map(fileOf) },
    { title: "Adapters", items: others.filter(isAdapter).map(fileOf) },
  ];
  return { pages, sections };
}

async function generate(): Promise<readonly Page[]> {
  const out = mkdtempSync(path.join(tmpdir(), "halo-reference-"));
  try {
    const app = await Application.bootstrapWithPlugins({ ...OPTIONS, out });
    app.converter.on(Converter.EVENT_CREATE_DECLARATION, nameAsImported);
    app.converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
      const { project } = context;
      removeImplementationDetails(project);
      spellOutArguments(project);
      defineUnexportedTypes(context);
      splitClient(project);
      for (const { comment } of Object.values(project.reflections)) if (comment) listErrors(comment, project);
    });
    // With this priority, the listener runs after TypeDoc copies inherited docstrings, and before it groups members.
    app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => removeRepetitions(project), 100);
    const project = await app.convert();
    if (project !== undefined) await app.generateOutputs(project);
    if (project === undefined || app.logger.hasErrors()) throw new Error("TypeDoc failed. Its errors are above.");
    const missing = undefinedTypes(project);
    if (missing.length > 0)
      throw new Error(`The reference names types that it does not define:\n${missing.join("\n")}`);
    return globSync("**/*.md", { cwd: out })
      .filter((file) => file !== "README.md")
      .map((file) => ({
        file: `${FOLDER}/${file.replaceAll("\\", "/")}`,
        text: readFileSync(path.join(out, file), "utf8"),
      }));
  } finally {
    rmSync(out, { recursive: true });
  }
}

function nameAsImported(context: Context, reflection: DeclarationReflection): void {
  if (!reflection.kindOf(ReflectionKind.Module)) return;
  const file = context.getSymbolFromReflection(reflection)?.declarations?.[0]?.getSourceFile().fileName ?? "";
  reflection.name = Object.entries(ENTRY_POINTS).find(([, source]) => file.endsWith(`/${source}`))?.[0] ?? file;
}

const isError = (reflection?: Reflection) =>
  reflection?.kindOf(ReflectionKind.Class) && reflection.name.endsWith("Error");

/**
 * Removes the constructors of errors, because applications only catch errors. Also removes each initial value of a
 * constant that is only a name, because the site does not define that name.
 */
function removeImplementationDetails(project: ProjectReflection): void {
  for (const member of project.getReflectionsByKind(ReflectionKind.Constructor))
    if (isError(member.parent)) project.removeReflection(member);
  for (const constant of project.getReflectionsByKind(ReflectionKind.Variable) as DeclarationReflection[])
    if (/^[a-z]\w*$/i.test(constant.defaultValue ?? "")) constant.defaultValue = undefined;
}

/** The client has too many exports for one page, so its errors and its types get a page each. */
function splitClient(project: ProjectReflection): void {
  const client = project.getChildByName([CLIENT]) as DeclarationReflection;
  const isType = (child: Reflection) => child.kindOf([ReflectionKind.Interface, ReflectionKind.TypeAlias]);
  for (const [name, belongs] of [[ERRORS, isError] as const, [TYPES, isType] as const]) {
    const page = new DeclarationReflection(name, ReflectionKind.Module, project);
    project.registerReflection(page, undefined, undefined);
    project.addChild(page);
    for (const child of client.children?.filter(belongs) ?? []) {
      client.removeChild(child);
      child.parent = page;
      page.addChild(child);
    }
  }
}

/** Turns the `@throws` tags into one list that names each class. TypeDoc would leave the classes out. */
function listErrors(comment: Comment, project: ProjectReflection): void {
  const items = comment.getTags("@throws").flatMap(({ typeAnnotation, content }): CommentDisplayPart[] => {
    const names = (typeAnnotation?.match(/\w+/g) ?? []).flatMap((name, index): CommentDisplayPart[] => {
      const target = project.getChildByName([ERRORS, name]);
      return [
        { kind: "text", text: index === 0 ? "" : " or " },
        target === undefined
          ? { kind: "code", text: `\`${name}\`` }
          : { kind: "inline-tag", tag: "@linkcode", text: name, target },
      ];
    });
    const colon = names.length > 0 && content.length > 0 ? ": " : "";
    return [{ kind: "text", text: "\n- " }, ...names, { kind: "text", text: colon }, ...content];
  });
  comment.removeTags("@throws");
  if (items.length > 0) comment.blockTags.push(new CommentTag("@throws", items));
}

/**
 * Removes inherited members, so that a method is described only in the class that declares it. An interface keeps its
 * inherited properties, so that its table has all options.
 */
function removeRepetitions(project: ProjectReflection): void {
  for (const member of project.getReflectionsByKind(ReflectionKind.ClassMember) as DeclarationReflection[]) {
    const isOption = member.kindOf(ReflectionKind.Property) && member.parent?.kindOf(ReflectionKind.Interface);
    if (member.flags.isInherited && !isOption) project.removeReflection(member);
  }
  // TypeDoc gives a type without a docstring the docstring of its base type. Removes that copy, which describes the
  // wrong type.
  const types = project.getReflectionsByKind(ReflectionKind.ClassOrInterface) as DeclarationReflection[];
  const summaryOf = (type?: Reflection) => Comment.combineDisplayParts(type?.comment?.summary);
  const inheriting = types.filter((type) =>
    type.extendedTypes?.some((base) => base.type === "reference" && summaryOf(base.reflection) === summaryOf(type)),
  );
  for (const type of inheriting) type.comment = undefined;
}

function withoutUnusedAnchors(pages: readonly Page[]): readonly Page[] {
  const used = new Set(pages.flatMap(({ text }) => text.match(/(?<=#)api-[\w-]+/g) ?? []));
  return pages.map(({ file, text }) => ({
    file,
    text: text.replaceAll(/<a id="([^"]+)"><\/a>\s*/g, (anchor, id: string) => (used.has(id) ? anchor : "")),
  }));
}

/** Removes all headings except those of exports and methods, so that the outline and the search list only these. */
function compact(text: string): string {
  return text
    .replace(`# ${ERRORS}\n`, `# Error classes\n\nThe client throws these errors. Import them from \`${CLIENT}\`.\n`)
    .replace(
      `# ${TYPES}\n`,
      `# Options and types\n\nThe client's methods take and return these types. Import them from \`${CLIENT}\`.\n`,
    )
    .replaceAll(/^\*\*\*\n\n/gm, "")
    .replaceAll(/^#+ Type Parameters\n\n(?:\|.*\n)+\n?/gm, "")
    .replaceAll(/^(?:## .+|#### (?:Constructors|Methods|Accessors)|#+ (?:Call|Get) Signature)\n\n/gm, "")
    .replaceAll(/^#{4,} (?:Parameters|Properties|Type Declaration)\n\n(?=\|)/gm, "")
    .replaceAll(
      /^#+ (Extends|Extended by|Implements)\n\n((?:- .*\n)+)/gm,
      (_, label: string, list: string) => `**${label}** ${list.slice(2).replaceAll("\n- ", ", ")}`,
    )
    .replaceAll(/^#{4,} Returns\n\n(?!\||```)/gm, "**Returns** ")
    .replaceAll(/^(?:#{4}|#{6}) (.+)$/gm, "**$1**")
    .replaceAll(/^### /gm, "## ")
    .replaceAll(/^##### /gm, "### ");
}
