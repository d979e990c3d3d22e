/**
 * Substitutes file paths into a command's placeholders, quoted so that each path arrives intact regardless of its
 * content.
 */
import type { Command } from '../../lib/process/command.ts';
import { classifySlots, type Piece, ShellScript, Slot } from './shell-script.ts';

const PLACEHOLDER = /(\{\{\s*\.?(?:src|dest)\s*\}\})/;
/** Paths that are literal text in any language, provided that they do not contain the surrounding field separator. */
const SAFE_PATH_PATTERN = /^[\p{L}\p{M}\p{N}_@%+=:,./ -]*$/u;

interface Files {
  /** The staged file, for a check command. */
  readonly src?: string;
  readonly dest: string;
}

function splitPlaceholders(text: string, files: Files): Piece[] {
  return text.split(PLACEHOLDER).flatMap((part, index): Piece[] => {
    const name = part.includes('src') ? 'src' : 'dest';
    return index % 2 === 0 || files[name] === undefined ? [...part] : [new Slot(name)];
  });
}

function quotePath(slot: Slot, files: Files): string {
  const path = files[slot.name]!;
  // Only check commands receive paths derived from key names. All other paths come from the administrator.
  const isTrusted = files.src === undefined;
  const isSplit = slot.separator !== '' && path.includes(slot.separator);
  if (!isTrusted && (isSplit || (slot.isInUnknownLanguage && !SAFE_PATH_PATTERN.test(path)))) {
    throw new Error(
      `{{${slot.name}}} is inside a string passed to another command, which could misinterpret the path ` +
        `${JSON.stringify(path)}; pass {{${slot.name}}} as a separate argument`,
    );
  }
  return slot.quotes.reduceRight((text, quote) => quote(text), path);
}

/**
 * Replaces `{{src}}`, `{{.src}}`, `{{dest}}` and `{{.dest}}` with file paths, quoted for their context. Everything else
 * is left unchanged. Throws if a check command would place an unsafe path where it cannot be quoted.
 */
export function expandCommandPlaceholders(command: Command, files: Files): Command {
  const words = [command].flat().map((word) => splitPlaceholders(word, files));
  if (typeof command === 'string') new ShellScript(words[0]!).read();
  else classifySlots(words);
  const filled = words.map((word) =>
    word.map((piece) => (piece instanceof Slot ? quotePath(piece, files) : piece)).join(''),
  );
  return typeof command === 'string' ? filled[0]! : filled;
}
