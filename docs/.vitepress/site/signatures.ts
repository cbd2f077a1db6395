// Rewrites the signatures in the package's reference, so that they show the arguments that a caller passes. Also defines
// the types that they name and that the package does not export.

import {
  Comment,
  type Context,
  type DeclarationReflection,
  makeRecursiveVisitor,
  ParameterReflection,
  type ProjectReflection,
  ReferenceType,
  type Reflection,
  ReflectionFlag,
  ReflectionKind,
  SignatureReflection,
  type SomeType,
} from "typedoc";
import ts from "typescript";

const PACKAGE = "halo-cache";
const NOT_EXPORTED = "The package does not export this name.";

/**
 * Replaces the rest parameters of the types `OnlyOptions` and `CodecAndOptions` with `codec` and `options`. A method
 * whose only signature takes both forms gets a second signature, so that all methods are described in the same way.
 */
export function spellOutArguments(project: ProjectReflection): void {
  const codec = project.getReflectionsByKind(ReflectionKind.Interface).find(({ name }) => name === "Codec");
  if (codec === undefined) throw new Error("The reference lacks the interface Codec.");
  for (const signature of project.getReflectionsByKind(ReflectionKind.CallSignature) as SignatureReflection[]) {
    const rest = signature.parameters?.at(-1);
    // TypeDoc gives this name to a destructured parameter.
    if (rest?.name === "__namedParameters") rest.name = "options";
    if (rest?.type?.type !== "reference" || !["OnlyOptions", "CodecAndOptions"].includes(rest.type.name)) continue;
    const { name, typeArguments = [] } = rest.type;
    project.removeReflection(rest);
    let withCodec: SignatureReflection | undefined;
    if (name === "CodecAndOptions") {
      withCodec = signature.parent.signatures?.length === 1 ? addOverload(signature) : signature;
      const type = ReferenceType.createResolvedReference(codec.name, codec, project);
      type.typeArguments = typeArguments.slice(0, 1);
      addParameter(withCodec, "codec", type);
    }
    for (const each of new Set([signature, withCodec ?? signature]))
      addParameter(each, "options", typeArguments.at(-1)).setFlag(ReflectionFlag.Optional);
  }
}

function addOverload(signature: SignatureReflection): SignatureReflection {
  const overload = new SignatureReflection(signature.name, ReflectionKind.CallSignature, signature.parent);
  signature.project.registerReflection(overload, undefined, undefined);
  overload.comment = new Comment([{ kind: "text", text: "Like the call without a codec, but encodes with `codec`." }]);
  overload.typeParameters = signature.typeParameters;
  overload.parameters = signature.parameters;
  overload.type = signature.type;
  signature.parent.signatures?.push(overload);
  return overload;
}

function addParameter(signature: SignatureReflection, name: string, type?: SomeType): ParameterReflection {
  const parameter = new ParameterReflection(name, ReflectionKind.Parameter, signature);
  signature.project.registerReflection(parameter, undefined, undefined);
  parameter.type = type;
  signature.parameters = [...(signature.parameters ?? []), parameter];
  return parameter;
}

/** Adds each type that the reference names but the package does not export to the first entry point that names it. */
export function defineUnexportedTypes(context: Context): void {
  const [program] = context.programs;
  context.setActiveProgram(program);
  // The loop also visits the references that it appends, because a definition can name further types.
  const references = undefinedReferences(context.project);
  const seen = new Set<ts.Symbol>();
  for (const { type, owner } of references) {
    const file = program?.getSourceFile(type.symbolId?.fileName ?? "");
    const symbol = context.checker.resolveName(type.name, file, ts.SymbolFlags.Type | ts.SymbolFlags.Value, true);
    if (symbol === undefined || seen.has(symbol)) continue;
    seen.add(symbol);
    context.converter.convertSymbol(context.withScope(moduleOf(owner)), symbol);
    const definition = type.reflection as DeclarationReflection | undefined;
    if (definition === undefined) continue;
    // TypeDoc has already applied `excludeInternal`.
    for (const member of definition.children?.filter(({ comment }) => comment?.hasModifier("@internal")) ?? [])
      context.project.removeReflection(member);
    const described = definition.signatures?.[0] ?? definition;
    described.comment ??= new Comment();
    described.comment.summary.push({ kind: "text", text: `\n\n${NOT_EXPORTED}` });
    references.push(...undefinedReferences(context.project));
  }
  context.setActiveProgram(undefined);
}

/** Returns a line for each place that names a type of the package without a definition in the reference. */
export function undefinedTypes(project: ProjectReflection): readonly string[] {
  return [
    ...new Set(undefinedReferences(project).map(({ type, owner }) => `${owner.getFriendlyFullName()}: ${type.name}`)),
  ];
}

/** Leaves out the types of the language, the platform and other packages, which have their own documentation. */
function undefinedReferences(project: ProjectReflection): { type: ReferenceType; owner: Reflection }[] {
  const found: { type: ReferenceType; owner: Reflection }[] = [];
  for (const owner of Object.values(project.reflections)) {
    const visitor = makeRecursiveVisitor({
      reference(type) {
        if (type.package === PACKAGE && !type.refersToTypeParameter && type.reflection === undefined)
          found.push({ type, owner });
      },
    });
    const { type, extendedTypes = [], implementedTypes = [] } = owner as DeclarationReflection;
    const fallback = owner.isTypeParameter() ? owner.default : undefined;
    for (const each of [type, fallback, ...extendedTypes, ...implementedTypes]) each?.visit(visitor);
  }
  return found;
}

function moduleOf(reflection: Reflection): Reflection {
  return reflection.parent === undefined || reflection.kindOf(ReflectionKind.Module)
    ? reflection
    : moduleOf(reflection.parent);
}
