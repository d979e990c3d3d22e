/** The Go template syntax tree, and expression formatting for error messages. */
import type { ByteString } from '../../core/util/bytes.ts';
import type { NumberLiteral } from './literals.ts';

interface Placed {
  /** Offset in the source, for errors that refer to this node. */
  readonly at: number;
}

export type Operand =
  | (Placed & { readonly kind: 'dot' | 'nil' })
  | (Placed & { readonly kind: 'bool'; readonly value: boolean })
  | (Placed & { readonly kind: 'number'; readonly literal: NumberLiteral })
  | (Placed & { readonly kind: 'string'; readonly written: ByteString; readonly value: ByteString })
  | (Placed & { readonly kind: 'function'; readonly name: ByteString })
  /** `.a.b`: the field names, without the dots. */
  | (Placed & { readonly kind: 'field'; readonly names: readonly ByteString[] })
  /** `$x.a.b`: the variable name, including the dollar sign, followed by field names. */
  | (Placed & { readonly kind: 'variable'; readonly name: ByteString; readonly names: readonly ByteString[] })
  /** `(pipeline).a.b` or `function.a`. */
  | (Placed & { readonly kind: 'chain'; readonly of: Operand; readonly names: readonly ByteString[] })
  | Pipeline;

/** A function or value, and its arguments. */
export interface Command extends Placed {
  readonly kind: 'command';
  readonly operands: readonly [Operand, ...Operand[]];
}

export interface Pipeline extends Placed {
  readonly kind: 'pipeline';
  /** Variables that receive the result: existing ones (`=`) if `assigns` is true, otherwise new ones (`:=`). */
  readonly variables: readonly ByteString[];
  readonly assigns: boolean;
  readonly commands: readonly Command[];
}

export type Statement =
  | (Placed & { readonly kind: 'text'; readonly text: ByteString })
  | (Placed & { readonly kind: 'action'; readonly pipeline: Pipeline })
  | (Placed & {
      readonly kind: 'if' | 'with' | 'range';
      readonly pipeline: Pipeline;
      readonly body: readonly Statement[];
      readonly otherwise: readonly Statement[];
    })
  | (Placed & { readonly kind: 'template'; readonly name: ByteString; readonly pipeline: Pipeline | undefined })
  | (Placed & { readonly kind: 'break' | 'continue' });

function namesText(names: readonly ByteString[]): ByteString {
  return names.map((name) => `.${name}`).join('');
}

function operandText(operand: Operand): ByteString {
  return operand.kind === 'pipeline' ? `(${nodeText(operand)})` : nodeText(operand);
}

/** Formats an expression as Go's error messages do, with a single space between operands. */
export function nodeText(node: Operand | Command | Statement): ByteString {
  switch (node.kind) {
    case 'text':
    case 'break':
    case 'continue':
      return node.kind;
    case 'action':
      return nodeText(node.pipeline);
    case 'if':
    case 'with':
    case 'range':
      return `${node.kind} ${nodeText(node.pipeline)}`;
    case 'template':
      return `template "${node.name}"${node.pipeline === undefined ? '' : ` ${nodeText(node.pipeline)}`}`;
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
      return namesText(node.names);
    case 'variable':
      return node.name + namesText(node.names);
    case 'chain':
      return operandText(node.of) + namesText(node.names);
    case 'command':
      return node.operands.map(operandText).join(' ');
    case 'pipeline': {
      const commands = node.commands.map(nodeText).join(' | ');
      if (node.variables.length === 0) return commands;
      return `${node.variables.join(', ')} ${node.assigns ? '=' : ':='} ${commands}`;
    }
  }
}
