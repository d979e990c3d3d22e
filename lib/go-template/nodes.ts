/** The Go template syntax tree, and expression formatting for error messages. */
import type { ByteString } from '../../core/util/bytes.ts';
import type { NumberLiteral } from './literals.ts';

interface Positioned {
  /** Offset in the source, for errors that refer to this node. */
  readonly at: number;
}

export type Operand =
  | (Positioned & { readonly kind: 'dot' | 'nil' })
  | (Positioned & { readonly kind: 'bool'; readonly value: boolean })
  | (Positioned & { readonly kind: 'number'; readonly literal: NumberLiteral })
  | (Positioned & { readonly kind: 'string'; readonly written: ByteString; readonly value: ByteString })
  | (Positioned & { readonly kind: 'function'; readonly name: ByteString })
  /** `.a.b`: the field names, without the dots. */
  | (Positioned & { readonly kind: 'field'; readonly names: readonly ByteString[] })
  /** `$x.a.b`: the variable name, including the dollar sign, followed by field names. */
  | (Positioned & { readonly kind: 'variable'; readonly name: ByteString; readonly names: readonly ByteString[] })
  /** `(pipeline).a.b` or `function.a`. */
  | (Positioned & { readonly kind: 'chain'; readonly of: Operand; readonly names: readonly ByteString[] })
  | Pipeline;

/** A function or value, and its arguments. */
export interface CommandNode extends Positioned {
  readonly kind: 'command';
  readonly operands: readonly [Operand, ...Operand[]];
}

export interface Pipeline extends Positioned {
  readonly kind: 'pipeline';
  /** Variables that receive the result: existing ones (`=`) if `assigns` is true, otherwise new ones (`:=`). */
  readonly variables: readonly ByteString[];
  readonly assigns: boolean;
  readonly commands: readonly CommandNode[];
}

export type Statement =
  | (Positioned & { readonly kind: 'text'; readonly text: ByteString })
  | (Positioned & { readonly kind: 'action'; readonly pipeline: Pipeline })
  | (Positioned & {
      readonly kind: 'if' | 'with' | 'range';
      readonly pipeline: Pipeline;
      readonly body: readonly Statement[];
      readonly otherwise: readonly Statement[];
    })
  | (Positioned & { readonly kind: 'template'; readonly name: ByteString; readonly pipeline: Pipeline | undefined })
  | (Positioned & { readonly kind: 'break' | 'continue' });

function formatFieldPath(names: readonly ByteString[]): ByteString {
  return names.map((name) => `.${name}`).join('');
}

function formatOperand(operand: Operand): ByteString {
  return operand.kind === 'pipeline' ? `(${formatNode(operand)})` : formatNode(operand);
}

/** Formats an expression as Go's error messages do, with a single space between operands. */
export function formatNode(node: Operand | CommandNode | Statement): ByteString {
  switch (node.kind) {
    case 'text':
    case 'break':
    case 'continue':
      return node.kind;
    case 'action':
      return formatNode(node.pipeline);
    case 'if':
    case 'with':
    case 'range':
      return `${node.kind} ${formatNode(node.pipeline)}`;
    case 'template':
      return `template "${node.name}"${node.pipeline === undefined ? '' : ` ${formatNode(node.pipeline)}`}`;
    case 'dot':
      return '.';
    case 'nil':
      return 'nil';
    case 'bool':
      return String(node.value);
    case 'number':
      return node.literal.text;
    case 'string':
      return node.written;
    case 'function':
      return node.name;
    case 'field':
      return formatFieldPath(node.names);
    case 'variable':
      return node.name + formatFieldPath(node.names);
    case 'chain':
      return formatOperand(node.of) + formatFieldPath(node.names);
    case 'command':
      return node.operands.map(formatOperand).join(' ');
    case 'pipeline': {
      const commands = node.commands.map(formatNode).join(' | ');
      if (node.variables.length === 0) return commands;
      return `${node.variables.join(', ')} ${node.assigns ? '=' : ':='} ${commands}`;
    }
  }
}
