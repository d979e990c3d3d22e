/**
 * Masks a file on disk that may contain secrets. The values written by an earlier render are unknown, so the result
 * contains only lines from the current output, with its values encrypted, and a placeholder for every other line.
 */

const HIDDEN_LINE = '(hidden)\n';

const splitLines = (content: Buffer | undefined): string[] =>
  content?.toString('latin1').match(/[^\n]*\n|[^\n]+/g) ?? [];

/** Returns the runs of adjacent lines that are not in `others`. */
function findUniqueRuns(lines: readonly string[], others: readonly string[]): string[][] {
  const common = new Set(others);
  const runs: string[][] = [[]];
  for (const line of lines) {
    if (!common.has(line)) runs.at(-1)!.push(line);
    else if (runs.at(-1)!.length > 0) runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

/** Maps lines with secrets to their encrypted form. A multiline secret, such as a private key, is a single entry. */
function mapEncryptedLines(decrypted: readonly string[], encrypted: readonly string[]): Map<string, string> {
  const [from, to] = [findUniqueRuns(decrypted, encrypted), findUniqueRuns(encrypted, decrypted)];
  const forms = new Map<string, string>();
  if (from.length !== to.length) return forms;
  for (const [index, run] of from.entries()) {
    const form = to[index]!;
    forms.set(run.join(''), form.join(''));
    if (run.length === form.length) for (const [at, line] of run.entries()) forms.set(line, form[at]!);
  }
  return forms;
}

/**
 * `decrypted` and `encrypted` are the two forms of the current output. A secret that is unchanged on disk is shown in
 * its encrypted form.
 */
export function maskFile(onDisk: Buffer, decrypted: Buffer | undefined, encrypted: Buffer | undefined): Buffer {
  if (encrypted !== undefined && decrypted?.equals(onDisk)) return encrypted;
  const encryptedLines = splitLines(encrypted);
  const safeLines = new Set(encryptedLines);
  const forms = mapEncryptedLines(splitLines(decrypted), encryptedLines);
  const maskRun = (run: readonly string[]) =>
    forms.get(run.join('')) ?? run.map((line) => forms.get(line) ?? HIDDEN_LINE).join('');
  const run: string[] = [];
  let text = '';
  for (const line of splitLines(onDisk)) {
    if (safeLines.has(line)) text += maskRun(run.splice(0)) + line;
    else run.push(line);
  }
  return Buffer.from(text + maskRun(run), 'latin1');
}
