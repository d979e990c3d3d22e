/**
 * Determines how to quote a file name at each {@link Slot} of a shell command: in a word, in quotes, in a command
 * substitution, or in a nested shell's script (`sh -c '...'`). Follows the POSIX grammar, plus dash and bash
 * extensions.
 */

/** Escapes a string so that it survives one level of quoting unchanged. */
type Quote = (text: string) => string;

/** A file name placeholder in a command. */
export class Slot {
  readonly name: 'src' | 'dest';
  /** One quoting function per enclosing level, outermost first. */
  readonly quotes: Quote[] = [];
  /** Whether the slot is embedded in an unknown language, such as a `python3 -c` script. */
  isForeign = false;
  /** The character after the slot if it may separate fields, as in `docker run -v {{src}}:/etc/app.conf`. */
  separator = '';

  constructor(name: 'src' | 'dest') {
    this.name = name;
  }
}

/** One character, or a slot. */
export type Piece = string | Slot;
type Word = Piece[];

/** Matches names that need no quoting in any shell. */
const PLAIN = /^[\w@%+=:,./-]+$/;
/** Placeholder for the unknown result of an expansion. */
const EXPANDED = 'x';

const escaping =
  (special: RegExp): Quote =>
  (text) =>
    text.replace(special, '\\$&');
const inWord: Quote = (text) => (PLAIN.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
const inSingleQuotes: Quote = (text) => text.replaceAll("'", "'\\''");
const inDoubleQuotes = escaping(/[\\"$`]/g);
const inBackquotes = escaping(/[\\$`]/g);
const inQuotedBackquotes = escaping(/[\\"$`]/g);
const inComment: Quote = (text) => text.replaceAll('\n', ' ');

const SHELLS = /^(?:sh|bash|dash|ash|ksh|mksh|zsh)$/;
/** Programs that pass the word after `-c` to a shell. */
const SHELL_STARTERS = /^(?:su|runuser|sg|flock|script)$/;
/** Programs that join their arguments into a new command. */
const JOINERS = /^(?:eval|ssh|watch|parallel)$/;
/** Programs that treat their arguments as plain text. */
const PRINTERS = /^(?:echo|printf|logger)$/;
const BEFORE_A_PROGRAM = /^(?:if|then|elif|else|while|until|do|time|!|\{|[A-Za-z_]\w*=.*)$/s;
/** Matches a word that uses a slot as a file path: `{{src}}.bak`, `--config={{src}}`. */
const FILE_WORD = /^[\w@%+=:,./~-]*(?:\0[\w@%+=:,./~*?-]*)+$/;

function isSlot(piece: Piece | undefined): piece is Slot {
  return piece instanceof Slot;
}

function textOf(word: Word): string {
  return word.map((piece) => (isSlot(piece) ? '\0' : piece)).join('');
}

/** Returns the index of the argument that this command passes to a shell as a script, or -1. */
function scriptIndex(texts: readonly string[]): number {
  for (const [index, text] of texts.entries()) {
    const program = text.slice(text.lastIndexOf('/') + 1);
    if (SHELL_STARTERS.test(program)) {
      const option = texts.findIndex((word, at) => at > index && /^(?:-[A-Za-z]*c|--command)$/.test(word));
      if (option > 0) return option + 1;
    }
    if (!SHELLS.test(program)) continue;
    let hasScript = false;
    let at = index + 1;
    for (; /^[-+]./.test(texts[at] ?? ''); at++) {
      if (/^-[A-Za-z]*c/.test(texts[at]!)) hasScript = true;
      // In `-o pipefail`, the option name is the next word.
      if (/^[-+][A-Za-z]*[oO]$/.test(texts[at]!)) at++;
    }
    if (hasScript) return at;
  }
  return -1;
}

/** Classifies the slots in a command's unquoted words by how the program uses them. */
export function judgeWords(words: readonly Word[]): void {
  if (!words.some((word) => word.some(isSlot))) return;
  const texts = words.map(textOf);
  const script = scriptIndex(texts);
  const program = texts.find((text) => !BEFORE_A_PROGRAM.test(text)) ?? '';
  const joins = texts.findIndex((text) => JOINERS.test(text.slice(text.lastIndexOf('/') + 1)));
  for (const [index, word] of words.entries()) {
    if (index === script) new ShellScript(word).read();
    else if (!PRINTERS.test(program)) {
      const isForeign = (joins >= 0 && index > joins) || !FILE_WORD.test(texts[index]!);
      for (const [at, slot] of word.entries()) {
        if (!isSlot(slot)) continue;
        slot.isForeign ||= isForeign;
        const next = word[at + 1];
        if (typeof next === 'string' && /[@%+=:,|#]/.test(next)) slot.separator = next;
      }
    }
  }
}

interface HereDocument {
  readonly end: string;
  readonly isLiteral: boolean;
  readonly stripsTabs: boolean;
}

export class ShellScript {
  readonly #pieces: readonly Piece[];
  #at = 0;
  #hereDocuments: HereDocument[] = [];

  constructor(pieces: readonly Piece[]) {
    this.#pieces = pieces;
  }

  /** Parses the script and records the required quoting in each slot. */
  read(): void {
    this.#commands(false);
  }

  /** Skips the next piece if it is this character. */
  #skip(char: string): boolean {
    if (this.#pieces[this.#at] !== char) return false;
    this.#at++;
    return true;
  }

  /** Parses to the end of the script or, inside a substitution, to its closing parenthesis. */
  #commands(isInner: boolean): void {
    let words: Word[] = [];
    let parentheses = 0;
    let cases = 0;
    const end = () => {
      const first = textOf(words.find((word) => !BEFORE_A_PROGRAM.test(textOf(word))) ?? []);
      if (first === 'case') cases++;
      if (first === 'esac') cases--;
      judgeWords(words);
      words = [];
    };
    while (this.#at < this.#pieces.length) {
      const piece = this.#pieces[this.#at]!;
      if (isSlot(piece) || !' \t\n;&|()<>#'.includes(piece)) {
        words.push(this.#word());
        continue;
      }
      this.#at++;
      if (piece === '#') this.#take('\n', inComment);
      else if (piece === '<' || piece === '>') this.#redirection(piece);
      else if (!' \t'.includes(piece)) {
        end();
        if (piece === '\n') this.#readHereDocuments();
        if (piece === '(') parentheses++;
        // An unmatched closing parenthesis may end a `case` pattern.
        if (piece === ')' && parentheses > 0) parentheses--;
        else if (piece === ')' && cases === 0 && isInner) return;
      }
    }
    end();
  }

  /** Reads up to, but not including, `until`, and applies `quote` to every slot. */
  #take(until: string, quote: Quote | undefined): Word {
    const word: Word = [];
    for (; this.#at < this.#pieces.length && this.#pieces[this.#at] !== until; this.#at++) {
      const piece = this.#pieces[this.#at]!;
      if (isSlot(piece)) this.#place(piece, quote);
      word.push(piece);
    }
    return word;
  }

  /** An undefined `quote` means that the slot cannot be quoted at this position. */
  #place(slot: Slot, quote: Quote | undefined): void {
    if (quote === undefined) slot.isForeign = true;
    else slot.quotes.push(quote);
  }

  /** Reads a redirection target, which is not a program argument. */
  #redirection(operator: '<' | '>'): void {
    const isHere = operator === '<' && this.#pieces[this.#at] === '<' && this.#pieces[this.#at + 1] !== '<';
    while (this.#skip('<') || this.#skip('>') || this.#skip('&') || this.#skip('|'));
    const stripsTabs = isHere && this.#skip('-');
    while (this.#skip(' ') || this.#skip('\t'));
    const start = this.#at;
    const word = this.#word();
    if (!isHere) return;
    const isLiteral = this.#pieces
      .slice(start, this.#at)
      .some((piece) => piece === '\\' || piece === "'" || piece === '"');
    this.#hereDocuments.push({ end: textOf(word), isLiteral, stripsTabs });
  }

  #readHereDocuments(): void {
    for (const { end, isLiteral, stripsTabs } of this.#hereDocuments) {
      while (this.#at < this.#pieces.length) {
        const line = this.#take('\n', isLiteral ? undefined : inBackquotes);
        this.#at++;
        for (const piece of line) if (isSlot(piece)) piece.isForeign = true;
        const text = textOf(line);
        if ((stripsTabs ? text.replace(/^\t+/, '') : text) === end) break;
      }
    }
    this.#hereDocuments = [];
  }

  /** Reads one word and returns it without its quotes. */
  #word(): Word {
    const word: Word = [];
    for (;;) {
      const piece = this.#pieces[this.#at];
      if (piece === undefined || (!isSlot(piece) && ' \t\n;&|()<>'.includes(piece))) return word;
      this.#at++;
      if (isSlot(piece)) {
        this.#place(piece, inWord);
        word.push(piece);
      } else if (piece === "'") {
        word.push(...this.#take("'", inSingleQuotes));
        this.#at++;
      } else if (piece === '"') this.#quoted('"', word, true);
      else this.#special(piece, word, false);
    }
  }

  /** Reads the rest of a double-quoted string or of `${...}`, up to `end`. */
  #quoted(end: '"' | '}', word: Word, isQuoted: boolean): void {
    for (;;) {
      const piece = this.#pieces[this.#at++];
      if (piece === undefined || piece === end) return;
      if (isSlot(piece)) {
        // Shells disagree about single quotes in "${name:-...}".
        this.#place(piece, end === '"' ? inDoubleQuotes : isQuoted ? undefined : inWord);
        word.push(piece);
      } else if (piece === '"') this.#quoted('"', word, true);
      else if (piece === "'" && !isQuoted) {
        word.push(...this.#take("'", inSingleQuotes));
        this.#at++;
      } else this.#special(piece, word, isQuoted);
    }
  }

  /** Handles backslashes and expansions, which are special both inside and outside double quotes. */
  #special(piece: string, word: Word, isQuoted: boolean): void {
    if (piece === '\\') this.#escaped(word, isQuoted);
    else if (piece === '`') this.#backquotes(word, isQuoted);
    else if (piece === '$') this.#expansion(word, isQuoted);
    else word.push(piece);
  }

  #escaped(word: Word, isQuoted: boolean): void {
    const next = this.#pieces[this.#at];
    if (isSlot(next)) {
      // The backslash would escape the first character of the quoted name.
      this.#place(next, undefined);
      this.#at++;
      word.push('\\', next);
    } else if (next === undefined) word.push('\\');
    else if (!isQuoted || '$`"\\\n'.includes(next)) {
      this.#at++;
      if (next !== '\n') word.push(next);
    } else word.push('\\');
  }

  #backquotes(word: Word, isQuoted: boolean): void {
    const inner: Piece[] = [];
    const quote = isQuoted ? inQuotedBackquotes : inBackquotes;
    for (;;) {
      const piece = this.#pieces[this.#at++];
      if (piece === undefined || piece === '`') break;
      const next = this.#pieces[this.#at];
      if (isSlot(piece)) this.#place(piece, quote);
      if (piece === '\\' && typeof next === 'string' && (isQuoted ? '$`\\"' : '$`\\').includes(next)) {
        inner.push(next);
        this.#at++;
      } else inner.push(piece);
    }
    new ShellScript(inner).read();
    word.push(EXPANDED);
  }

  #expansion(word: Word, isQuoted: boolean): void {
    const next = this.#pieces[this.#at];
    if (next === '(') {
      this.#at++;
      if (this.#pieces[this.#at] === '(') this.#arithmetic();
      else this.#commands(true);
    } else if (next === '{') {
      this.#at++;
      this.#quoted('}', [], isQuoted);
    } else if (next === "'" && !isQuoted) {
      this.#at++;
      this.#ansiQuoted(word);
      return;
    } else if (typeof next === 'string' && /[\w@*#?$!-]/.test(next)) {
      this.#at++;
      const isName = /[A-Za-z_]/.test(next);
      while (isName && typeof this.#pieces[this.#at] === 'string' && /\w/.test(this.#pieces[this.#at] as string))
        this.#at++;
    } else {
      word.push('$');
      return;
    }
    word.push(EXPANDED);
  }

  /** Reads the rest of `$((...))`. */
  #arithmetic(): void {
    let depth = 1;
    while (depth > 0 && this.#at < this.#pieces.length) {
      const piece = this.#pieces[this.#at++]!;
      if (isSlot(piece)) this.#place(piece, undefined);
      if (piece === '(') depth++;
      if (piece === ')') depth--;
    }
  }

  /** Reads the rest of `$'...'`, which dash parses as a dollar sign followed by a single-quoted string. */
  #ansiQuoted(word: Word): void {
    for (;;) {
      const piece = this.#pieces[this.#at++];
      if (piece === undefined || piece === "'") return;
      if (isSlot(piece)) this.#place(piece, undefined);
      word.push(piece);
      const next = this.#pieces[this.#at];
      if (piece !== '\\' || next === undefined) continue;
      this.#at++;
      if (isSlot(next)) this.#place(next, undefined);
      word.push(next);
    }
  }
}
