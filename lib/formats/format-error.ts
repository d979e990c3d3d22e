import { type Invisible, invisibleCharacters } from './invisible.ts';

/** An invisible character this many lines from an error is probably the cause. */
const NEAR_LINES = 3;
/** Comes with text that is copied from a chat. */
const FENCE = /^(?:```|~~~)/;

/** A file that its format does not allow. The caller adds the name of the file. */
export class FormatError extends Error {
  override name = 'FormatError';
  /** What is wrong, without the place. Names an invisible character nearby, which no editor shows. */
  readonly reason: string;
  readonly line: number;

  /** `offset`: where it is in `text`; undefined if the text as a whole is at fault. */
  constructor(reason: string, text: string, offset?: number) {
    const hint = offset === undefined ? '' : hintAt(text, offset);
    super(`${reason}${offset === undefined ? '' : ` at ${placeAt(text, offset)}`}${hint}`);
    this.reason = reason + hint;
    this.line = lineAt(text, offset ?? 0);
  }
}

function hintAt(text: string, offset: number): string {
  if (FENCE.test(text.slice(offset))) return '; remove the Markdown code fences (```)';
  return invisibleHint(text, offset);
}

/** The number of the line that contains `offset`, from 1. */
export function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let end = text.indexOf('\n'); end >= 0 && end < offset; end = text.indexOf('\n', end + 1)) line++;
  return line;
}

function placeAt(text: string, offset: number): string {
  return `line ${lineAt(text, offset)}, column ${offset - text.lastIndexOf('\n', offset - 1)}`;
}

function invisibleHint(text: string, offset: number): string {
  const distance = (found: Invisible): number => Math.abs(found.offset - offset);
  const [nearest] = invisibleCharacters(text).sort((a, b) => distance(a) - distance(b));
  if (nearest === undefined || Math.abs(lineAt(text, nearest.offset) - lineAt(text, offset)) > NEAR_LINES) return '';
  const what = `${/^[aeiou]/.test(nearest.name) ? 'an' : 'a'} ${nearest.name}`;
  return `; found ${what} at ${placeAt(text, nearest.offset)}: remove it or replace it with a regular space`;
}
