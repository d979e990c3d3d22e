/** Lists the public members of classes and object types, including inherited members. */
import type { ESTree } from 'vite';
import type { Declaration, Project } from './modules.ts';
import { printCallable, printNode } from './signatures.ts';

export interface ApiMember {
  readonly kind: 'constructor' | 'method' | 'property';
  readonly name: string;
  /** The whole signature of a constructor or method, or the type of a property. */
  readonly signature: string;
  readonly optional: boolean;
  readonly description: string;
  /** The declaration that contains the member. */
  readonly owner: Declaration;
}

/** Members that the language calls implicitly. Their doc comments can override these descriptions. */
const PROTOCOLS = new Map([
  ['[Symbol.asyncDispose]', 'Supports `await using`, which cleans up at the end of the block.'],
  ['[Symbol.dispose]', 'Supports `using`, which cleans up at the end of the block.'],
  ['[Symbol.asyncIterator]', 'Supports `for await` loops.'],
]);

/** Omits members whose doc comment has the `@internal` tag. */
export function listPublicMembers(project: Project, owner: Declaration): ApiMember[] {
  return listMembers(project, owner).filter(({ description }) => !description.includes('@internal'));
}

/** A member without a doc comment takes that of the member that it overrides or implements. */
export function listMembers(project: Project, owner: Declaration): ApiMember[] {
  const members = owner.nodes.flatMap((node) => expand(project, owner, node));
  const implemented = owner.nodes
    .flatMap((node) => ('implements' in node ? (node.implements ?? []) : []))
    .flatMap(({ expression }) => expandReference(project, owner, expression));
  const documented = [...members, ...implemented].filter(({ description }) => description !== '');
  // Overloads have the same owner, and overridden members do not.
  const isVisible = (member: ApiMember): boolean =>
    members.find(({ name }) => name === member.name)!.owner === member.owner;
  return members.filter(isVisible).map((member) => ({
    ...member,
    description: member.description || (documented.find(({ name }) => name === member.name)?.description ?? ''),
  }));
}

function expand(project: Project, owner: Declaration, node: ESTree.Node): ApiMember[] {
  const expandAll = (nodes: readonly ESTree.Node[]): ApiMember[] =>
    nodes.flatMap((item) => expand(project, owner, item));
  switch (node.type) {
    case 'ClassDeclaration':
      return [
        ...expandAll(node.body.body),
        ...(node.superClass ? expandReference(project, owner, node.superClass, node.superTypeArguments?.params) : []),
      ];
    case 'TSInterfaceDeclaration':
      return expandAll([...node.body.body, ...node.extends]);
    case 'TSTypeAliasDeclaration':
      return expandAll([node.typeAnnotation]);
    case 'TSIntersectionType':
      return expandAll(node.types);
    case 'TSTypeLiteral':
      return expandAll(node.members);
    case 'TSInterfaceHeritage':
      return expandReference(project, owner, node.expression, node.typeArguments?.params);
    case 'TSTypeReference':
      return expandReference(project, owner, node.typeName, node.typeArguments?.params);
    case 'MethodDefinition':
    case 'TSAbstractMethodDefinition':
    case 'PropertyDefinition':
    case 'TSAbstractPropertyDefinition':
    case 'TSMethodSignature':
    case 'TSPropertySignature':
      return readMember(owner, node);
    default:
      return [];
  }
}

function expandReference(
  project: Project,
  owner: Declaration,
  reference: ESTree.Span,
  typeArguments: readonly ESTree.TSType[] = [],
): ApiMember[] {
  const name = printNode(owner.module, reference);
  const declaration = project.resolve(owner.module, name);
  if (declaration !== undefined) {
    const types = typeArguments.map((type) => printNode(owner.module, type));
    return listInherited(project, declaration, types);
  }
  const [target, keys] = typeArguments;
  const members = target === undefined ? [] : expand(project, owner, target);
  const isListed = (member: ApiMember): boolean => printNode(owner.module, keys).includes(`'${member.name}'`);
  if (name === 'Partial') return members.map((member) => ({ ...member, optional: true }));
  if (name === 'Pick') return members.filter(isListed);
  if (name === 'Omit') return members.filter((member) => !isListed(member));
  return name === 'Readonly' ? members : [];
}

/** Substitutes `typeArguments` for the type parameters of `base`. */
function listInherited(project: Project, base: Declaration, typeArguments: readonly string[]): ApiMember[] {
  const parameters = base.nodes.flatMap((node) => ('typeParameters' in node && node.typeParameters?.params) || []);
  const substitute = (word: string): string =>
    typeArguments[parameters.findIndex(({ name }) => name.name === word)] ?? word;
  return listMembers(project, base)
    .filter(({ kind }) => kind !== 'constructor')
    .map((member) => ({ ...member, signature: member.signature.replace(/\w+/g, substitute) }));
}

type MemberNode =
  ESTree.MethodDefinition | ESTree.PropertyDefinition | ESTree.TSMethodSignature | ESTree.TSPropertySignature;

function readMember(owner: Declaration, node: MemberNode): ApiMember[] {
  const { module } = owner;
  const key = printNode(module, node.key);
  const name = node.computed ? `[${key}]` : key.replaceAll("'", '');
  const description = module.comments.get(node.start) ?? PROTOCOLS.get(name) ?? '';
  const isRestricted = node.accessibility === 'private' || node.accessibility === 'protected';
  if (key.startsWith('#') || isRestricted) return [];
  return [{ name, description, owner, optional: node.optional === true, ...readSignature(owner, name, node) }];
}

function readSignature(owner: Declaration, name: string, node: MemberNode): Pick<ApiMember, 'kind' | 'signature'> {
  const { module } = owner;
  if (!('kind' in node)) {
    const type = node.typeAnnotation?.typeAnnotation ?? ('value' in node ? node.value : undefined);
    return { kind: 'property', signature: printNode(module, type) };
  }
  const callable = node.type === 'TSMethodSignature' ? node : node.value;
  if (node.kind === 'get')
    return { kind: 'property', signature: printNode(module, callable.returnType?.typeAnnotation) };
  if (node.kind === 'constructor') {
    return { kind: 'constructor', signature: printCallable(module, `new ${owner.name}`, callable) };
  }
  const head = `${node.static ? 'static ' : ''}${name}${node.optional ? '?' : ''}`;
  return { kind: 'method', signature: printCallable(module, head, callable) };
}
