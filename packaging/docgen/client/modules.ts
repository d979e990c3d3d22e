/** Parses TypeScript modules and resolves names to their declarations, following imports and re-exports. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { type ESTree, parseSync } from 'vite';

export interface Module {
  /** Relative to the repository. */
  readonly path: string;
  readonly text: string;
  readonly statements: ESTree.Program['body'];
  /** Doc comments, by the offset of the code that follows them. */
  readonly comments: ReadonlyMap<number, string>;
}

export type DeclarationNode =
  | ESTree.Function
  | ESTree.Class
  | ESTree.VariableDeclarator
  | ESTree.TSInterfaceDeclaration
  | ESTree.TSTypeAliasDeclaration;

/** A top-level name. It has several nodes if it is overloaded, or is both a value and a type. */
export interface Declaration {
  readonly module: Module;
  readonly name: string;
  readonly nodes: readonly DeclarationNode[];
  readonly description: string;
}

export interface Export {
  readonly name: string;
  readonly declaration: Declaration;
  readonly typeOnly: boolean;
}

export class Project {
  readonly #modules = new Map<string, Module>();
  readonly #declarations = new Map<Module, Map<string, Declaration>>();

  listExports(path: string): Export[] {
    const module = this.#load(path);
    return module.statements.flatMap((statement): Export[] => {
      if (statement.type === 'ExportAllDeclaration') {
        const exports = this.listExports(resolvePath(module, statement.source));
        return statement.exportKind === 'type' ? exports.map((item) => ({ ...item, typeOnly: true })) : exports;
      }
      if (statement.type !== 'ExportNamedDeclaration') return [];
      const source = statement.source === null ? module : this.#load(resolvePath(module, statement.source));
      const declared = listNodes(statement).map((node) => ({ name: nameOf(node), local: nameOf(node), kind: 'value' }));
      const listed = statement.specifiers.map(({ exported, local, exportKind }) => ({
        name: readName(exported),
        local: readName(local),
        kind: statement.exportKind === 'type' ? 'type' : exportKind,
      }));
      return [...declared, ...listed].map(({ name, local, kind }) => {
        const declaration = this.resolve(source, local);
        if (declaration === undefined) throw new Error(`cannot find the declaration of ${name} in ${path}`);
        return { name, declaration, typeOnly: kind === 'type' || declaration.nodes.every(isType) };
      });
    });
  }

  /** Returns `undefined` for globals, type parameters and names from other packages. */
  resolve(module: Module, name: string): Declaration | undefined {
    const own = this.#declarations.get(module)!.get(name);
    if (own !== undefined) return own;
    for (const statement of module.statements) {
      if (statement.type !== 'ImportDeclaration' && statement.type !== 'ExportNamedDeclaration') continue;
      if (!statement.source?.value.startsWith('.')) continue;
      for (const specifier of statement.specifiers) {
        const original = readOriginalName(specifier, name);
        if (original !== undefined) return this.resolve(this.#load(resolvePath(module, statement.source)), original);
      }
    }
    return undefined;
  }

  #load(path: string): Module {
    const module = this.#modules.get(path) ?? parseModule(path);
    if (!this.#modules.has(path)) this.#declarations.set(module, indexDeclarations(module));
    this.#modules.set(path, module);
    return module;
  }
}

function parseModule(path: string): Module {
  const text = readFileSync(path, 'utf8');
  const { program, comments } = parseSync(path, text);
  const docs = comments
    .filter(({ type, value }) => type === 'Block' && value.startsWith('*'))
    .map(({ value, end }): [number, string] => [end + text.slice(end).search(/\S|$/), toMarkdown(value)]);
  return { path, text, statements: program.body, comments: new Map(docs) };
}

function toMarkdown(comment: string): string {
  return comment
    .replace(/^[ \t]*\* ?/gm, '')
    .replace(/\{@link\s+([^}]+)\}/g, '`$1`')
    .trim();
}

function indexDeclarations(module: Module): Map<string, Declaration> {
  const declarations = new Map<string, Declaration>();
  for (const statement of module.statements) {
    for (const node of listNodes(statement)) {
      const name = nameOf(node);
      const earlier = declarations.get(name);
      const description = earlier?.description || (module.comments.get(statement.start) ?? '');
      declarations.set(name, { module, name, nodes: [...(earlier?.nodes ?? []), node], description });
    }
  }
  return declarations;
}

function listNodes(statement: ESTree.Node): DeclarationNode[] {
  switch (statement.type) {
    case 'ExportNamedDeclaration':
      return statement.declaration === null ? [] : listNodes(statement.declaration);
    case 'VariableDeclaration':
      return statement.declarations;
    case 'FunctionDeclaration':
    case 'TSDeclareFunction':
    case 'ClassDeclaration':
    case 'TSInterfaceDeclaration':
    case 'TSTypeAliasDeclaration':
      return [statement];
    default:
      return [];
  }
}

/** If the specifier binds `name`, which may be `namespace.Name`, returns its name in the other module. */
function readOriginalName(
  specifier: ESTree.ImportDeclarationSpecifier | ESTree.ExportSpecifier,
  name: string,
): string | undefined {
  const [head, member] = name.split('.');
  if (specifier.type === 'ExportSpecifier') {
    return readName(specifier.exported) === head ? readName(specifier.local) : undefined;
  }
  if (specifier.local.name !== head) return undefined;
  return specifier.type === 'ImportSpecifier' ? readName(specifier.imported) : member;
}

const isType = ({ type }: DeclarationNode): boolean =>
  type === 'TSInterfaceDeclaration' || type === 'TSTypeAliasDeclaration';
const nameOf = ({ id }: DeclarationNode): string => (id?.type === 'Identifier' ? id.name : '');
const readName = (name: ESTree.ModuleExportName): string => (name.type === 'Literal' ? name.value : name.name);
const resolvePath = ({ path }: Module, { value }: ESTree.StringLiteral): string =>
  posix.join(posix.dirname(path), value);
