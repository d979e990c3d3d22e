/** Collects the API of an entry point: its exports, and the types that their signatures use. */
import { type ApiMember, listPublicMembers } from './members.ts';
import type { Declaration, DeclarationNode, Module, Project } from './modules.ts';
import { printCallable, printNode } from './signatures.ts';

export interface ApiItem {
  readonly declaration: Declaration;
  /** How an application can import the item. */
  readonly exported: 'value' | 'type' | 'no';
  readonly signatures: readonly string[];
  readonly members: readonly ApiMember[];
  /** The declarations that the signatures and members mention. */
  readonly uses: readonly Declaration[];
}

/** etcd documents the fields of its protocol messages, so only the exported names are listed. */
export const WIRE_DIRECTORY = 'core/wire/';

/** Signatures mention types from these directories that applications never construct or inspect. */
const INTERNAL_DIRECTORIES = [WIRE_DIRECTORY, 'core/rpc/', 'client/transport/grpc/'];

export function collectApi(project: Project, entryPoint: string): ApiItem[] {
  const pending = new Map<Declaration, ApiItem['exported']>(
    project.listExports(entryPoint).map(({ declaration, typeOnly }) => [declaration, typeOnly ? 'type' : 'value']),
  );
  const items: ApiItem[] = [];
  // The iteration also visits the entries that it adds.
  for (const [declaration, exported] of pending) {
    const item = describe(project, declaration, exported);
    items.push(item);
    for (const used of item.uses) if (!pending.has(used) && !isInternal(used)) pending.set(used, 'no');
  }
  return items;
}

const isInternal = ({ module }: Declaration): boolean =>
  INTERNAL_DIRECTORIES.some((path) => module.path.startsWith(path));
const isWireMessage = ({ module }: Declaration): boolean => module.path.startsWith(WIRE_DIRECTORY);

function describe(project: Project, declaration: Declaration, exported: ApiItem['exported']): ApiItem {
  if (isWireMessage(declaration)) return { declaration, exported, signatures: [], members: [], uses: [] };
  const { module, nodes } = declaration;
  // An application can construct only the classes that it can import.
  const members = listPublicMembers(project, declaration).filter(
    ({ kind }) => kind !== 'constructor' || exported === 'value',
  );
  const signatures = nodes.map((node) => printDeclaration(project, declaration, node, members.length > 0));
  const uses = [
    ...signatures.flatMap((signature) => findTypes(project, module, signature)),
    ...members.flatMap(({ owner, signature }) => findTypes(project, owner.module, signature)),
  ];
  return {
    declaration,
    exported,
    signatures,
    members,
    uses: [...new Set(uses)].filter((used) => used !== declaration),
  };
}

/** Skips comments, string literals, and the values that `typeof` refers to. */
function findTypes(project: Project, module: Module, signature: string): Declaration[] {
  const names = signature.replace(/\/\*.*?\*\/|'[^']*'|typeof \w+/gs, '').match(/\b(?:\w+\.)?[A-Z]\w*[a-z]\w*/g) ?? [];
  return names.flatMap((name) => project.resolve(module, name) ?? []);
}

function printDeclaration(
  project: Project,
  { module, name }: Declaration,
  node: DeclarationNode,
  hasMembers: boolean,
): string {
  if (node.type === 'VariableDeclarator') {
    const { init } = node;
    if (init?.type === 'ArrowFunctionExpression') return printCallable(module, `function ${name}`, init);
    return `const ${module.text.slice(node.start, node.end)}`;
  }
  if ('params' in node) return printCallable(module, `function ${name}`, node);
  const head = `${name}${printNode(module, node.typeParameters)}`;
  if (node.type === 'TSInterfaceDeclaration') return `interface ${head}`;
  if (node.type !== 'TSTypeAliasDeclaration') return `class ${head}`;
  if (hasMembers) return `type ${head}`;
  // Keeps the layout and the comments, which explain the variants of a union.
  return inlineLiterals(project, module, module.text.slice(node.start, node.end).replace(/;$/, ''));
}

/** Replaces `(typeof LIST)[number]` with the union of the list's elements. */
function inlineLiterals(project: Project, module: Module, type: string): string {
  return type.replace(/\(typeof (\w+)\)\[number\]/g, (original, name: string) => {
    const list = project.resolve(module, name);
    return (
      (list &&
        printNode(list.module, list.nodes[0])
          .match(/'[^']*'/g)
          ?.join(' | ')) ??
      original
    );
  });
}
