/** Writes file names into the places that a command has for them, so that each arrives as one text, whatever it contains. */
import type { Command } from '../../lib/process/command.ts';
import { judgeWords, type Piece, ShellScript, Slot } from './shell-script.ts';

const PLACEHOLDER = /(\{\{\s*\.?(?:src|dest)\s*\}\})/;
/** Names that are text in every language, if they do not contain what separates the fields around them. */
const HARMLESS = /^[\p{L}\p{M}\p{N}_@%+=:,./ -]*$/u;

interface Files {
  /** The staged file of a check. */
  readonly src?: string;
  readonly dest: string;
}

function piecesOf(text: string, files: Files): Piece[] {
  return text.split(PLACEHOLDER).flatMap((part, index): Piece[] => {
    const name = part.includes('src') ? 'src' : 'dest';
    return index % 2 === 0 || files[name] === undefined ? [...part] : [new Slot(name)];
  });
}

function nameFor(slot: Slot, files: Files): string {
  const path = files[slot.name]!;
  // Only a check command gets paths with the names of keys. In all others the path is the administrator's own.
  const isTrusted = files.src === undefined;
  const isSplit = slot.separator !== '' && path.includes(slot.separator);
  if (!isTrusted && (isSplit || (slot.isForeign && !HARMLESS.test(path)))) {
    throw new Error(
      `{{${slot.name}}} is inside a string passed to another command, which could misinterpret the path ` +
        `${JSON.stringify(path)}; pass {{${slot.name}}} as a separate argument`,
    );
  }
  return slot.quotes.reduceRight((text, quote) => quote(text), path);
}

/**
 * Replaces `{{src}}`, `{{.src}}`, `{{dest}}` and `{{.dest}}` with file names, quoted for the place where they stand.
 * Everything else stays unchanged. Throws if a check command has a placeholder where a path cannot be quoted and is not
 * harmless either.
 */
export function fillCommand(command: Command, files: Files): Command {
  const words = [command].flat().map((word) => piecesOf(word, files));
  if (typeof command === 'string') new ShellScript(words[0]!).read();
  else judgeWords(words);
  const filled = words.map((word) =>
    word.map((piece) => (piece instanceof Slot ? nameFor(piece, files) : piece)).join(''),
  );
  return typeof command === 'string' ? filled[0]! : filled;
}
