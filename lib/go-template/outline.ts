/** Lists the function calls and fields of a parsed template, including those in branches that a render would skip. */
import { byteStringToText } from '../text/byte-text.ts';
import type { Operand, Statement } from './nodes.ts';

export interface TemplateCall {
  readonly name: string;
  /** The positional arguments, including a piped one. Anything but a string literal is undefined. */
  readonly args: readonly (string | undefined)[];
}

export interface TemplateOutline {
  readonly calls: readonly TemplateCall[];
  /** Every name after a dot in a Go template. Empty for Handlebars. */
  readonly fields: ReadonlySet<string>;
}

function readLiteral(operand: Operand | undefined): string | undefined {
  if (operand?.kind === 'pipeline') return readLiteral(operand.commands.at(-1)?.operands[0]);
  return operand?.kind === 'string' ? byteStringToText(operand.value) : undefined;
}

export function outlineStatements(statements: readonly Statement[]): TemplateOutline {
  const calls: TemplateCall[] = [];
  const fields = new Set<string>();
  const visitOperand = (operand: Operand, args: readonly Operand[] = []): void => {
    if (operand.kind === 'function') calls.push({ name: operand.name, args: args.map(readLiteral) });
    if (operand.kind === 'chain') visitOperand(operand.of);
    if ('names' in operand) for (const name of operand.names) fields.add(byteStringToText(name));
    if (operand.kind !== 'pipeline') return;
    let piped: Operand[] = [];
    for (const { operands } of operand.commands) {
      const [first, ...rest] = operands;
      visitOperand(first, [...rest, ...piped]);
      for (const arg of rest) visitOperand(arg);
      piped = [first];
    }
  };
  const visitStatement = (statement: Statement): void => {
    if ('pipeline' in statement && statement.pipeline !== undefined) visitOperand(statement.pipeline);
    if ('body' in statement) for (const child of [...statement.body, ...statement.otherwise]) visitStatement(child);
  };
  for (const statement of statements) visitStatement(statement);
  return { calls, fields };
}
