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
  isInUnknownLanguage = false;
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
const SHELL_SAFE_PATTERN = /^[\w@%+=:,./-]+$/;
/** Placeholder for the unknown result of an expansion. */
const EXPANSION_PLACEHOLDER = 'x';

const createEscaper =
  (special: RegExp): Quote =>
  (text) =>
    text.replace(special, '\\$&');
const quoteInWord: Quote = (text) => (SHELL_SAFE_PATTERN.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
const escapeInSingleQuotes: Quote = (text) => text.replaceAll("'", "'\\''");
const escapeInDoubleQuotes = createEscaper(/[\\"$`]/g);
const escapeInBackquotes = createEscaper(/[\\$`]/g);
const escapeInQuotedBackquotes = createEscaper(/[\\"$`]/g);
const escapeInComment: Quote = (text) => text.replaceAll('\n', ' ');

const SHELLS = /^(?:sh|bash|dash|ash|ksh|mksh|zsh)$/;
/** Programs that pass the word after `-c` to a shell. */
const SHELL_WRAPPERS = /^(?:su|runuser|sg|flock|script)$/;
/** Programs that join their arguments into a new command. */
const EVAL_COMMANDS = /^(?:eval|ssh|watch|parallel)$/;
/** Programs that treat their arguments as plain text. */
const PRINT_COMMANDS = /^(?:echo|printf|logger)$/;
const COMMAND_PREFIX = /^(?:if|then|elif|else|while|until|do|time|!|\{|[A-Za-z_]\w*=.*)$/s;
/** Matches a word that uses a slot as a file path: `{{src}}.bak`, `--config={{src}}`. */
const FILE_WORD = /^[\w@%+=:,./~-]*(?:\0[\w@%+=:,./~*?-]*)+$/;

function isSlot(piece: Piece | undefined): piece is Slot {
  return piece instanceof Slot;
}

function wordToString(word: Word): string {
  return word.map((piece) => (isSlot(piece) ? '\0' : piece)).join('');
}

/** Returns the index of the argument that this command passes to a shell as a script, or -1. */
function findScriptIndex(texts: readonly string[]): number {
  for (const [index, text] of texts.entries()) {
    const program = text.slice(text.lastIndexOf('/') + 1);
    if (SHELL_WRAPPERS.test(program)) {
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
export function classifySlots(words: readonly Word[]): void {
  if (!words.some((word) => word.some(isSlot))) return;
  const texts = words.map(wordToString);
  const script = findScriptIndex(texts);
  const program = texts.find((text) => !COMMAND_PREFIX.test(text)) ?? '';
  const evalIndex = texts.findIndex((text) => EVAL_COMMANDS.test(text.slice(text.lastIndexOf('/') + 1)));
  for (const [index, word] of words.entries()) {
    if (index === script) new ShellScript(word).read();
    else if (!PRINT_COMMANDS.test(program)) {
      const isForeign = (evalIndex >= 0 && index > evalIndex) || !FILE_WORD.test(texts[index]!);
      for (const [at, slot] of word.entries()) {
        if (!isSlot(slot)) continue;
        slot.isInUnknownLanguage ||= isForeign;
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
  #offset = 0;
  #hereDocuments: HereDocument[] = [];

  constructor(pieces: readonly Piece[]) {
    this.#pieces = pieces;
  }

  /** Parses the script and records the required quoting in each slot. */
  read(): void {
    this.#readCommands(false);
  }

  /** Skips the next piece if it is this character. */
  #skip(char: string): boolean {
    if (this.#pieces[this.#offset] !== char) return false;
    this.#offset++;
    return true;
  }

  /** Parses to the end of the script or, inside a substitution, to its closing parenthesis. */
  #readCommands(isInner: boolean): void {
    let words: Word[] = [];
    let parentheses = 0;
    let cases = 0;
    const endCommand = () => {
      const first = wordToString(words.find((word) => !COMMAND_PREFIX.test(wordToString(word))) ?? []);
      if (first === 'case') cases++;
      if (first === 'esac') cases--;
      classifySlots(words);
      words = [];
    };
    while (this.#offset < this.#pieces.length) {
      const piece = this.#pieces[this.#offset]!;
      if (isSlot(piece) || !' \t\n;&|()<>#'.includes(piece)) {
        words.push(this.#readWord());
        continue;
      }
      this.#offset++;
      if (piece === '#') this.#readUntil('\n', escapeInComment);
      else if (piece === '<' || piece === '>') this.#readRedirection(piece);
      else if (!' \t'.includes(piece)) {
        endCommand();
        if (piece === '\n') this.#readHereDocuments();
        if (piece === '(') parentheses++;
        // An unmatched closing parenthesis may end a `case` pattern.
        if (piece === ')' && parentheses > 0) parentheses--;
        else if (piece === ')' && cases === 0 && isInner) return;
      }
    }
    endCommand();
  }

  /** Reads up to, but not including, `until`, and applies `quote` to every slot. */
  #readUntil(until: string, quote: Quote | undefined): Word {
    const word: Word = [];
    for (; this.#offset < this.#pieces.length && this.#pieces[this.#offset] !== until; this.#offset++) {
      const piece = this.#pieces[this.#offset]!;
      if (isSlot(piece)) this.#addQuote(piece, quote);
      word.push(piece);
    }
    return word;
  }

  /** An undefined `quote` means that the slot cannot be quoted at this position. */
  #addQuote(slot: Slot, quote: Quote | undefined): void {
    if (quote === undefined) slot.isInUnknownLanguage = true;
    else slot.quotes.push(quote);
  }

  /** Reads a redirection target, which is not a program argument. */
  #readRedirection(operator: '<' | '>'): void {
    const isHereDocument =
      operator === '<' && this.#pieces[this.#offset] === '<' && this.#pieces[this.#offset + 1] !== '<';
    while (this.#skip('<') || this.#skip('>') || this.#skip('&') || this.#skip('|'));
    const stripsTabs = isHereDocument && this.#skip('-');
    while (this.#skip(' ') || this.#skip('\t'));
    const start = this.#offset;
    const word = this.#readWord();
    if (!isHereDocument) return;
    const isLiteral = this.#pieces
      .slice(start, this.#offset)
      .some((piece) => piece === '\\' || piece === "'" || piece === '"');
    this.#hereDocuments.push({ end: wordToString(word), isLiteral, stripsTabs });
  }

  #readHereDocuments(): void {
    for (const { end, isLiteral, stripsTabs } of this.#hereDocuments) {
      while (this.#offset < this.#pieces.length) {
        const line = this.#readUntil('\n', isLiteral ? undefined : escapeInBackquotes);
        this.#offset++;
        for (const piece of line) if (isSlot(piece)) piece.isInUnknownLanguage = true;
        const text = wordToString(line);
        if ((stripsTabs ? text.replace(/^\t+/, '') : text) === end) break;
      }
    }
    this.#hereDocuments = [];
  }

  /** Reads one word and returns it without its quotes. */
  #readWord(): Word {
    const word: Word = [];
    for (;;) {
      const piece = this.#pieces[this.#offset];
      if (piece === undefined || (!isSlot(piece) && ' \t\n;&|()<>'.includes(piece))) return word;
      this.#offset++;
      if (isSlot(piece)) {
        this.#addQuote(piece, quoteInWord);
        word.push(piece);
      } else if (piece === "'") {
        word.push(...this.#readUntil("'", escapeInSingleQuotes));
        this.#offset++;
      } else if (piece === '"') this.#readQuoted('"', word, true);
      else this.#readSpecial(piece, word, false);
    }
  }

  /** Reads the rest of a double-quoted string or of `${...}`, up to `end`. */
  #readQuoted(end: '"' | '}', word: Word, isQuoted: boolean): void {
    for (;;) {
      const piece = this.#pieces[this.#offset++];
      if (piece === undefined || piece === end) return;
      if (isSlot(piece)) {
        // Shells disagree about single quotes in "${name:-...}".
        this.#addQuote(piece, end === '"' ? escapeInDoubleQuotes : isQuoted ? undefined : quoteInWord);
        word.push(piece);
      } else if (piece === '"') this.#readQuoted('"', word, true);
      else if (piece === "'" && !isQuoted) {
        word.push(...this.#readUntil("'", escapeInSingleQuotes));
        this.#offset++;
      } else this.#readSpecial(piece, word, isQuoted);
    }
  }

  /** Handles backslashes and expansions, which are special both inside and outside double quotes. */
  #readSpecial(piece: string, word: Word, isQuoted: boolean): void {
    if (piece === '\\') this.#readEscape(word, isQuoted);
    else if (piece === '`') this.#readBackquotes(word, isQuoted);
    else if (piece === '$') this.#readExpansion(word, isQuoted);
    else word.push(piece);
  }

  #readEscape(word: Word, isQuoted: boolean): void {
    const next = this.#pieces[this.#offset];
    if (isSlot(next)) {
      // The backslash would escape the first character of the quoted name.
      this.#addQuote(next, undefined);
      this.#offset++;
      word.push('\\', next);
    } else if (next === undefined) word.push('\\');
    else if (!isQuoted || '$`"\\\n'.includes(next)) {
      this.#offset++;
      if (next !== '\n') word.push(next);
    } else word.push('\\');
  }

  #readBackquotes(word: Word, isQuoted: boolean): void {
    const inner: Piece[] = [];
    const quote = isQuoted ? escapeInQuotedBackquotes : escapeInBackquotes;
    for (;;) {
      const piece = this.#pieces[this.#offset++];
      if (piece === undefined || piece === '`') break;
      const next = this.#pieces[this.#offset];
      if (isSlot(piece)) this.#addQuote(piece, quote);
      if (piece === '\\' && typeof next === 'string' && (isQuoted ? '$`\\"' : '$`\\').includes(next)) {
        inner.push(next);
        this.#offset++;
      } else inner.push(piece);
    }
    new ShellScript(inner).read();
    word.push(EXPANSION_PLACEHOLDER);
  }

  #readExpansion(word: Word, isQuoted: boolean): void {
    const next = this.#pieces[this.#offset];
    if (next === '(') {
      this.#offset++;
      if (this.#pieces[this.#offset] === '(') this.#readArithmetic();
      else this.#readCommands(true);
    } else if (next === '{') {
      this.#offset++;
      this.#readQuoted('}', [], isQuoted);
    } else if (next === "'" && !isQuoted) {
      this.#offset++;
      this.#readAnsiQuoted(word);
      return;
    } else if (typeof next === 'string' && /[\w@*#?$!-]/.test(next)) {
      this.#offset++;
      const isName = /[A-Za-z_]/.test(next);
      while (
        isName &&
        typeof this.#pieces[this.#offset] === 'string' &&
        /\w/.test(this.#pieces[this.#offset] as string)
      )
        this.#offset++;
    } else {
      word.push('$');
      return;
    }
    word.push(EXPANSION_PLACEHOLDER);
  }

  /** Reads the rest of `$((...))`. */
  #readArithmetic(): void {
    let depth = 1;
    while (depth > 0 && this.#offset < this.#pieces.length) {
      const piece = this.#pieces[this.#offset++]!;
      if (isSlot(piece)) this.#addQuote(piece, undefined);
      if (piece === '(') depth++;
      if (piece === ')') depth--;
    }
  }

  /** Reads the rest of `$'...'`, which dash parses as a dollar sign followed by a single-quoted string. */
  #readAnsiQuoted(word: Word): void {
    for (;;) {
      const piece = this.#pieces[this.#offset++];
      if (piece === undefined || piece === "'") return;
      if (isSlot(piece)) this.#addQuote(piece, undefined);
      word.push(piece);
      const next = this.#pieces[this.#offset];
      if (piece !== '\\' || next === undefined) continue;
      this.#offset++;
      if (isSlot(next)) this.#addQuote(next, undefined);
      word.push(next);
    }
  }
}
