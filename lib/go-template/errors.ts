/** Errors of Go templates, in the form `template:line:column: executing "name" at <expression>: cause`. */

/** A template cannot be parsed, or a render failed. The message contains the position and never a stored value. */
export class GoTemplateError extends Error {
  override name = 'GoTemplateError';
  /** Where a render failed. Quotes only the template. */
  readonly place: string | undefined;

  constructor(message: string, place?: string) {
    super(place === undefined ? message : `${place}: ${message}`);
    this.place = place;
  }
}

/** A failure inside a function or an operator. The executor adds the position. */
export class GoCallError extends Error {
  override name = 'GoCallError';
}

/** Returns the line and column of an offset, both from 1. Columns count bytes. */
export function positionAt(source: string, offset: number): { line: number; column: number } {
  const before = source.slice(0, offset);
  const lineStart = before.lastIndexOf('\n') + 1;
  return { line: before.split('\n').length, column: offset - lineStart + 1 };
}

/** Limit on the length of expressions in messages. */
const EXPRESSION_CHARS_MAX = 120;

/** Converts a byte string to readable text, shortened for a message. */
export function excerpt(bytes: string): string {
  const text = Buffer.from(bytes, 'latin1').toString('utf8');
  return text.length > EXPRESSION_CHARS_MAX ? `${text.slice(0, EXPRESSION_CHARS_MAX)}...` : text;
}
