import { findInvisibleCharacters, type InvisibleCharacter } from './invisible.ts';

/** An invisible character within this many lines of an error is probably the cause. */
const HINT_DISTANCE_LINES = 3;
/** A Markdown code fence, often included in text pasted from a chat. */
const CODE_FENCE_PATTERN = /^(?:```|~~~)/;

/** Thrown when a file is invalid for its format. The caller adds the filename. */
export class FormatError extends Error {
  override name = 'FormatError';
  /**
   * The error description, without the position. Mentions any nearby invisible character, since editors do not show
   * them.
   */
  readonly reason: string;
  readonly line: number;

  /** `offset` is the error's position in `text`, or undefined if the error applies to the whole text. */
  constructor(reason: string, text: string, offset?: number) {
    const hint = offset === undefined ? '' : buildHint(text, offset);
    super(`${reason}${offset === undefined ? '' : ` at ${formatPosition(text, offset)}`}${hint}`);
    this.reason = reason + hint;
    this.line = findLineNumber(text, offset ?? 0);
  }
}

function buildHint(text: string, offset: number): string {
  if (CODE_FENCE_PATTERN.test(text.slice(offset))) return '; remove the Markdown code fences (```)';
  return buildInvisibleCharacterHint(text, offset);
}

/** Returns the 1-based number of the line that contains `offset`. */
export function findLineNumber(text: string, offset: number): number {
  let line = 1;
  for (let end = text.indexOf('\n'); end >= 0 && end < offset; end = text.indexOf('\n', end + 1)) line++;
  return line;
}

function formatPosition(text: string, offset: number): string {
  return `line ${findLineNumber(text, offset)}, column ${offset - text.lastIndexOf('\n', offset - 1)}`;
}

function buildInvisibleCharacterHint(text: string, offset: number): string {
  const distance = (found: InvisibleCharacter): number => Math.abs(found.offset - offset);
  const [nearest] = findInvisibleCharacters(text).sort((a, b) => distance(a) - distance(b));
  if (
    nearest === undefined ||
    Math.abs(findLineNumber(text, nearest.offset) - findLineNumber(text, offset)) > HINT_DISTANCE_LINES
  )
    return '';
  const description = `${/^[aeiou]/.test(nearest.name) ? 'an' : 'a'} ${nearest.name}`;
  return `; found ${description} at ${formatPosition(text, nearest.offset)}: remove it or replace it with a regular space`;
}
