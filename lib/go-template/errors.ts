/** Go template errors, formatted as `template:line:column: executing "name" at <expression>: cause`. */

/** Thrown when a template fails to parse or render. The message includes the position but never a stored value. */
export class GoTemplateError extends Error {
  override name = 'GoTemplateError';
  /** The location of a render failure. Quotes only the template source. */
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

/** Thrown by a function through which the template itself rejects its input. */
export class GoRejection extends GoCallError {
  readonly reason: string;

  /** `reason` is a byte string. */
  constructor(reason: string) {
    const text = Buffer.from(reason.slice(0, REASON_BYTES_MAX), 'latin1').toString('utf8');
    super(text.replace(/\p{Cc}/gu, ' ') + (reason.length > REASON_BYTES_MAX ? '...' : ''));
    this.reason = reason;
  }
}

const REASON_BYTES_MAX = 1000;

/** A {@link GoRejection} with its position. Unlike other errors, it may quote a stored value, unless `isLiteral`. */
export class GoRejectedError extends GoTemplateError {
  /** Whether the message is a string literal of the template. */
  readonly isLiteral: boolean;

  constructor(message: string, place: string | undefined, isLiteral: boolean) {
    super(message, place);
    this.isLiteral = isLiteral;
  }
}

/** Returns the 1-based line and column for an offset. Columns are counted in bytes. */
export function computePosition(source: string, offset: number): { line: number; column: number } {
  const before = source.slice(0, offset);
  const lineStart = before.lastIndexOf('\n') + 1;
  return { line: before.split('\n').length, column: offset - lineStart + 1 };
}

/** Maximum length of an expression in an error message. */
const EXPRESSION_CHARS_MAX = 120;

/** Decodes a byte string and truncates it for use in an error message. */
export function excerpt(bytes: string): string {
  const text = Buffer.from(bytes, 'latin1').toString('utf8');
  return text.length > EXPRESSION_CHARS_MAX ? `${text.slice(0, EXPRESSION_CHARS_MAX)}...` : text;
}
