/** Prints declarations as a declaration file would: without bodies, comments or default values. */
import type { ESTree } from 'vite';
import type { Module } from './modules.ts';

interface Callable {
  readonly typeParameters?: ESTree.TSTypeParameterDeclaration | null | undefined;
  readonly params: readonly ESTree.ParamPattern[];
  readonly returnType?: ESTree.TSTypeAnnotation | null | undefined;
}

/** Returns the node's source text on one line. */
export function printNode({ text }: Module, node: ESTree.Span | null | undefined): string {
  if (!node) return '';
  return text
    .slice(node.start, node.end)
    .replace(/\/\*.*?\*\/|^\s*\/\/[^\n]*/gms, '')
    .replace(/([(<[])\n\s*(?:\| )?/g, '$1')
    .replace(/,?\n\s*([)>\]])/g, '$1')
    .replace(/\s+/g, ' ')
    .replaceAll('; }', ' }')
    .replace(/^\| /, '');
}

export function printCallable(module: Module, name: string, { typeParameters, params, returnType }: Callable): string {
  const parameters = params.map((parameter) => printParameter(module, parameter)).join(', ');
  return `${name}${printNode(module, typeParameters)}(${parameters})${printNode(module, returnType)}`;
}

function printParameter(module: Module, parameter: ESTree.ParamPattern): string {
  const hasDefault = parameter.type === 'AssignmentPattern';
  const binding = hasDefault ? parameter.left : parameter;
  if (binding.type !== 'Identifier' && binding.type !== 'ObjectPattern') return printNode(module, parameter);
  // A literal default is worth showing, and may be the only hint of the type.
  if (!binding.typeAnnotation || (hasDefault && parameter.right.type === 'Literal')) {
    return printNode(module, parameter);
  }
  const name = binding.type === 'Identifier' ? binding.name : 'options';
  return `${name}${hasDefault || binding.optional ? '?' : ''}${printNode(module, binding.typeAnnotation)}`;
}
