/**
 * Shows a file on disk that may have secrets. Nobody knows which values an earlier render has put into it, so the result
 * has only lines of the present output with its values sealed, and a mark for each other line.
 */

const HIDDEN_LINE = '(hidden)\n';

const linesOf = (content: Buffer | undefined): string[] => content?.toString('latin1').match(/[^\n]*\n|[^\n]+/g) ?? [];

/** Groups of adjacent lines that `others` does not have. */
function runsOf(lines: readonly string[], others: readonly string[]): string[][] {
  const common = new Set(others);
  const runs: string[][] = [[]];
  for (const line of lines) {
    if (!common.has(line)) runs.at(-1)!.push(line);
    else if (runs.at(-1)!.length > 0) runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

/** The sealed form of lines with secrets. A secret of several lines, such as a private key, is one entry. */
function sealedForms(opened: readonly string[], sealed: readonly string[]): Map<string, string> {
  const [from, to] = [runsOf(opened, sealed), runsOf(sealed, opened)];
  const forms = new Map<string, string>();
  if (from.length !== to.length) return forms;
  for (const [index, run] of from.entries()) {
    const form = to[index]!;
    forms.set(run.join(''), form.join(''));
    if (run.length === form.length) for (const [at, line] of run.entries()) forms.set(line, form[at]!);
  }
  return forms;
}

/** `opened` and `sealed` are the present output. A secret that is the same on disk is shown as in `sealed`. */
export function maskedFile(onDisk: Buffer, opened: Buffer | undefined, sealed: Buffer | undefined): Buffer {
  if (sealed !== undefined && opened?.equals(onDisk)) return sealed;
  const sealedLines = linesOf(sealed);
  const harmless = new Set(sealedLines);
  const forms = sealedForms(linesOf(opened), sealedLines);
  const masked = (run: readonly string[]) =>
    forms.get(run.join('')) ?? run.map((line) => forms.get(line) ?? HIDDEN_LINE).join('');
  const run: string[] = [];
  let text = '';
  for (const line of linesOf(onDisk)) {
    if (harmless.has(line)) text += masked(run.splice(0)) + line;
    else run.push(line);
  }
  return Buffer.from(text + masked(run), 'latin1');
}
