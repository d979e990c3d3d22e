/**
 * Reads and edits files of `ETCD_NAME="..."` lines, such as /etc/etcd/etcd.conf and /etc/default/etcd, as systemd's
 * EnvironmentFile does. Also accepts `export` before a name, because shells read these files too. Does not expand
 * variables.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';

export interface FileVariable {
  readonly name: string;
  readonly value: string;
  /** 1-based. */
  readonly line: number;
}

/**
 * Returns the variables in file order. `path` is used only in error messages. Throws a UsageError that names the path
 * and line.
 */
export function parseEnvironmentFile(content: string, path: string): FileVariable[] {
  return readAssignments(content.replaceAll('\r\n', '\n'), path).map(({ name, value, line }) => ({
    name,
    value,
    line,
  }));
}

/** Appends the changed variables to the file, removes those set to undefined, and preserves all other lines. */
export function updateEnvironmentFile(content: string, path: string, changes: Environment): string {
  let text = content.replaceAll('\r\n', '\n');
  if (text !== '' && !text.endsWith('\n')) text += '\n';
  for (const { name, start, end } of readAssignments(text, path).reverse()) {
    if (Object.hasOwn(changes, name)) text = text.slice(0, start) + text.slice(end);
  }
  for (const [name, value] of Object.entries(changes)) if (value !== undefined) text += `${name}=${quote(value)}\n`;
  return text;
}

function quote(value: string): string {
  return /^[\w.,:/=@-]*$/.test(value) ? value : `"${value.replace(/["\\`$]/g, '\\$&')}"`;
}

/** A variable with its offsets in the text, including the final newline. */
type Assignment = FileVariable & { readonly start: number; readonly end: number };

function readAssignments(text: string, path: string): Assignment[] {
  const variables: Assignment[] = [];
  let at = 0;
  while (at < text.length) {
    const end = findLineEnd(text, at);
    const line = text.slice(at, end);
    if (/^\s*(?:[#;].*)?$/.test(line)) {
      at = end + 1;
      continue;
    }
    const assignment = /^\s*(?:export\s+)?([A-Za-z_]\w*)=/.exec(line);
    const number = findLineNumber(text, at);
    if (assignment === null)
      throw new UsageError(`${path}:${number}: ${JSON.stringify(line)} must have the form NAME=value`);
    const read = readValue(text, at + assignment[0].length);
    if (read === undefined) throw new UsageError(`${path}:${number}: unterminated quote in ${assignment[1]}`);
    variables.push({ name: assignment[1]!, value: read.value, line: number, start: at, end: read.end + 1 });
    at = read.end + 1;
  }
  return variables;
}

/** Reads a value that begins after the `=`. A quote or a backslash can continue it on the next line. */
function readValue(text: string, begin: number): { value: string; end: number } | undefined {
  let value = '';
  /** Length of the value without trailing spaces, which count only if more text follows. */
  let kept = 0;
  let at = begin;
  while (at < text.length && text[at] !== '\n') {
    const char = text[at]!;
    if (char === '"' || char === "'") {
      const quoted = char === '"' ? readDoubleQuoted(text, at + 1) : readSingleQuoted(text, at + 1);
      if (quoted === undefined) return undefined;
      value += quoted.value;
      kept = value.length;
      at = quoted.end;
      // After a quoted value and a space, `#` begins a comment (systemd would include it in the value).
      if (/^[ \t]+#/.test(text.slice(at, findLineEnd(text, at)))) return { value, end: findLineEnd(text, at) };
    } else if (char === '\\' && at + 1 < text.length) {
      if (text[at + 1] !== '\n') value += text[at + 1];
      kept = value.length;
      at += 2;
    } else {
      if (char !== ' ' && char !== '\t') kept = value.length + 1;
      // Skips spaces before the value.
      if (kept > 0) value += char;
      at++;
    }
  }
  return { value: value.slice(0, kept), end: at };
}

function readSingleQuoted(text: string, begin: number): { value: string; end: number } | undefined {
  const end = text.indexOf("'", begin);
  return end < 0 ? undefined : { value: text.slice(begin, end), end: end + 1 };
}

/**
 * A backslash escapes the characters that are special to a shell, and joins lines; before any other character it is
 * literal.
 */
function readDoubleQuoted(text: string, begin: number): { value: string; end: number } | undefined {
  let value = '';
  for (let at = begin; at < text.length; at++) {
    const char = text[at]!;
    if (char === '"') return { value, end: at + 1 };
    const next = text[at + 1];
    if (char !== '\\' || next === undefined || !'"\\`$\n'.includes(next)) value += char;
    else {
      if (next !== '\n') value += next;
      at++;
    }
  }
  return undefined;
}

function findLineEnd(text: string, at: number): number {
  const end = text.indexOf('\n', at);
  return end < 0 ? text.length : end;
}

function findLineNumber(text: string, at: number): number {
  return text.slice(0, at).split('\n').length;
}
