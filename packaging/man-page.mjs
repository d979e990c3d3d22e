/** Formats a command's help text as a man(7) page. */

const escapeRoff = (text) => text.replaceAll('\\', '\\e').replaceAll('-', '\\-').replace(/^[.']/, '\\&$&');

/** `name` and `summary` appear in the whatis(1) index. `others` lists the pages for the SEE ALSO section. */
export function formatManPage({ name, summary, version, help, others }) {
  const lines = [
    `.TH ${escapeRoff(name.toUpperCase())} 1 "" "Roster ${version}" "Roster"`,
    '.SH NAME',
    `${escapeRoff(name)} \\- ${escapeRoff(summary)}`,
    ...formatManBody(help, '.SH'),
  ];
  if (others.length > 0)
    lines.push('.SH SEE ALSO', others.map((other) => `\\fB${escapeRoff(other)}\\fR(1)`).join(', '));
  return `${lines.join('\n')}\n`;
}

/**
 * Converts help text to roff: usage lines, headings, terms with descriptions, paragraphs and indented examples.
 * `heading` is the macro to use for headings.
 */
export function formatManBody(help, heading) {
  const lines = help.trimEnd().split('\n');
  const out = [];
  let at = 0;
  const take = (pattern) => {
    const taken = [];
    while (at < lines.length && pattern.test(lines[at])) taken.push(lines[at++]);
    return taken;
  };
  /** Starts a paragraph. The first paragraph of a section needs no macro. */
  const addParagraph = (...content) => {
    const isFirst = out.length === 0 || out.at(-1).startsWith('.S');
    out.push(...(isFirst ? [] : ['.PP']), ...content);
  };
  let isFirstParagraph = heading === '.SH';
  while (at < lines.length) {
    const line = lines[at];
    const nextLine = lines[at + 1] ?? '';
    if (line === '') {
      at++;
    } else if (/^usage: /i.test(line)) {
      at++;
      const usages = [line.replace(/^usage: /i, ''), ...take(/^ {7}\S/)].map((usage) => escapeRoff(usage.trim()));
      if (heading === '.SH') out.push('.SH SYNOPSIS');
      out.push(usages.join('\n.br\n'));
    } else if (/^\S.*:$/.test(line) && (at === 0 || lines[at - 1] === '') && nextLine !== '') {
      at++;
      out.push(`${heading} ${escapeRoff(line.slice(0, -1).toUpperCase())}`);
      isFirstParagraph = false;
    } else if (/^\S/.test(line)) {
      if (isFirstParagraph) out.push('.SH DESCRIPTION');
      isFirstParagraph = false;
      addParagraph(...take(/^\S/).map(escapeRoff));
    } else {
      const [, term, text] = /^ {2}(\S.*?)(?: {2,}(\S.*))?$/.exec(line) ?? [];
      const isTerm = term !== undefined && (text !== undefined || (/^-/.test(term) && /^ {6}/.test(nextLine)));
      if (isTerm) {
        at++;
        // A list that directly follows the usage is the command list.
        if (isFirstParagraph && !out.includes('.SH COMMANDS')) out.push('.SH COMMANDS');
        const description = [...(text === undefined ? [] : [text]), ...take(/^ {6,}\S/)];
        out.push('.TP', `\\fB${escapeRoff(term)}\\fR`, ...description.map((part) => escapeRoff(part.trim())));
      } else if (/^ {2}--/.test(line)) {
        // Flags without descriptions.
        addParagraph(...take(/^ +\S/).map((part) => escapeRoff(part.trim())));
      } else {
        addParagraph('.RS 4', '.nf', ...take(/^ +\S/).map((part) => escapeRoff(part.slice(2))), '.fi', '.RE');
      }
    }
  }
  return out;
}
