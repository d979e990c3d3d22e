/** Formats a page of commands. */
import { isDeepStrictEqual } from 'node:util';
import { formatCode, formatCodeBlock, formatPage, formatTable } from '../common/markdown.ts';
import type { GeneratedFile } from '../common/section.ts';
import { type CommandDoc, type CommandPage, type FlagDoc, listFlags } from './command.ts';
import { formatDetails, formatInline, formatSentence, splitDefault } from './help-text.ts';

const formatOptionalCode = (text: string | undefined): string => (text ? formatCode(text) : '');

/** A table omits the columns that are empty for all of its flags. */
const COLUMNS: readonly (readonly [title: string, format: (flag: FlagDoc) => string])[] = [
  ['Flag', ({ name, short }) => [short, name].filter(Boolean).map(formatOptionalCode).join(', ')],
  ['Argument', ({ argument }) => formatOptionalCode(argument)],
  ['Default', formatDefault],
  ['Environment variable', ({ variable }) => formatOptionalCode(variable)],
  ['Settings file key', ({ key }) => formatOptionalCode(key)],
  ['Description', formatDescription],
];

export function formatCommandPage({ name, title, introduction, commands }: CommandPage): GeneratedFile {
  const rows = commands.map((command) => [formatLink(command), formatSentence(command.summary)]);
  const contents = commands.length > 1 ? formatTable(['Command', 'Description'], rows) : '';
  return formatPage(name, title, introduction, [contents, ...commands.flatMap(formatCommand)]);
}

function formatLink({ name }: CommandDoc): string {
  return `[${formatCode(name)}](#${name.replaceAll(' ', '-')})`;
}

function formatCommand(command: CommandDoc): string[] {
  const { name, usage, summary, operands = [], details = '', variables = {} } = command;
  const operandRows = operands.map((operand) => [formatCode(operand.name), formatSentence(operand.description)]);
  const variableRows = Object.entries(variables).map(([variable, text]) => [
    formatCode(variable),
    formatSentence(text),
  ]);
  return [
    `## ${name}`,
    formatSentence(summary),
    formatCodeBlock('text', usage.join('\n')),
    operandRows.length > 0 ? formatTable(['Argument', 'Description'], operandRows) : '',
    ...formatDetails(details),
    ...formatFlags(command),
    ...(variableRows.length > 0
      ? ['### Additional environment variables', formatTable(['Environment variable', 'Description'], variableRows)]
      : []),
  ];
}

function formatFlags(command: CommandDoc): string[] {
  const { groups, sharesFlagsWith: base } = command;
  const baseFlags = base === undefined ? [] : listFlags(base);
  const shared = listFlags(command).filter((flag) => baseFlags.some((other) => isDeepStrictEqual(flag, other)));
  const tables = groups.flatMap(({ title, flags }) => {
    const own = flags.filter((flag) => !shared.includes(flag));
    return own.length === 0 ? [] : [title === undefined ? '' : `### ${title}`, formatFlagTable(own)];
  });
  if (base === undefined || shared.length === 0) return tables;
  const names = shared.map(({ name }) => formatCode(name)).join(', ');
  const note =
    shared.length === baseFlags.length
      ? `Accepts all flags of ${formatLink(base)}.`
      : `Accepts these flags of ${formatLink(base)}: ${names}.`;
  return [note, ...tables];
}

function formatFlagTable(flags: readonly FlagDoc[]): string {
  const columns = COLUMNS.filter(([, format]) => flags.some((flag) => format(flag) !== ''));
  return formatTable(
    columns.map(([title]) => title),
    flags.map((flag) => columns.map(([, format]) => format(flag))),
  );
}

function formatDefault({ initial, description }: FlagDoc): string {
  const { note } = splitDefault(description);
  if (note === undefined) return formatOptionalCode(initial);
  return note.includes(' ') ? formatInline(note) : formatCode(note);
}

function formatDescription({ description, status }: FlagDoc): string {
  return `${status === undefined ? '' : `**${status}.** `}${formatSentence(splitDefault(description).text)}`;
}
