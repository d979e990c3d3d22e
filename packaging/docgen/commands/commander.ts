/** Reads commands that are defined with commander. */
import type { Command, Option } from 'commander';
import type { CommandDoc, FlagDoc, FlagGroup } from './command.ts';

/** Returns the environment variable that sets an option. */
export type VariableLookup = (option: Option) => string | undefined;

/** Reads `command` and, depth first, its subcommands. Replaces their help configuration. */
export function readCommandTree(command: Command, name: string, findVariable?: VariableLookup): CommandDoc[] {
  const root = readCommand(command, name, findVariable);
  return [
    root,
    ...command.commands.flatMap((child) => readCommandTree(child, `${name} ${child.name()}`, findVariable)),
  ];
}

export function readCommand(command: Command, name: string, findVariable?: VariableLookup): CommandDoc {
  return {
    name,
    usage: [`${name} ${command.usage()}`.trim()],
    summary: command.description(),
    operands: command.registeredArguments
      .filter(({ description }) => description !== '')
      .map((argument) => ({ name: argument.name(), description: argument.description })),
    details: readAddedHelp(command),
    groups: readGroups(command.options, findVariable),
  };
}

/** Commander exposes the text from `addHelpText` only by printing it. */
function readAddedHelp(command: Command): string {
  let text = '';
  const writeOut = (part: string): void => {
    text += part;
  };
  command
    .configureHelp({ formatHelp: () => '' })
    .configureOutput({ writeOut })
    .outputHelp();
  return text.trim();
}

function readGroups(options: readonly Option[], findVariable?: VariableLookup): FlagGroup[] {
  const headings = new Set(options.map(({ helpGroupHeading }) => helpGroupHeading));
  return [...headings].map((heading) => ({
    title: heading?.replace(/(?: \(.*\))?:$/, ''),
    flags: options
      .filter(({ helpGroupHeading }) => helpGroupHeading === heading)
      .map((option) => ({ ...readOption(option), variable: findVariable?.(option) })),
  }));
}

function readOption(option: Option): FlagDoc {
  const { long, short, flags, argChoices, description, hidden } = option;
  const placeholder = /<(.*)>$|(\[.*\])$/.exec(flags);
  return {
    name: long ?? short!,
    short: long === undefined ? undefined : short,
    argument: argChoices?.join('|') ?? (placeholder?.[1] ?? placeholder?.[2] ?? '').toUpperCase(),
    initial: option.defaultValueDescription ?? formatDefault(option.defaultValue),
    description: option.mandatory ? `${description}; required` : description,
    status: hidden ? 'Hidden' : undefined,
  };
}

function formatDefault(value: unknown): string {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (typeof value === 'bigint') return value.toString();
  return Array.isArray(value) ? value.join(',') : '';
}
