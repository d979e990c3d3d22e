/**
 * Lossless access to rosterctl's arguments and environment variables. Keys and values are bytes, so a string may
 * contain non-UTF-8 bytes, each encoded as a lone surrogate (see lib/text/byte-text.ts). Commands declare which
 * arguments they convert back to bytes. All other arguments must be valid text.
 */
import type { Command } from 'commander';
import { REPLACEMENT_CHARACTER, readArgumentBytes, readEnvBytes } from '../../lib/cli/raw-process.ts';
import { bytesToText } from '../../lib/text/byte-text.ts';
import { CommandError, Exit, type Io } from '../context/context.ts';
import { goQuote } from './go-text.ts';

export interface Input {
  args: readonly string[];
  env: Io['env'];
}

/** Throws a CommandError if a replaced byte cannot be distinguished from a literal U+FFFD. */
export function recoverRawInput(args: readonly string[], env: Io['env'], platform = process.platform): Input {
  // Windows command lines are UTF-16, so no bytes are replaced.
  if (platform === 'win32') return { args, env };
  const damaged = args.find((arg) => arg.includes(REPLACEMENT_CHARACTER));
  const exact =
    damaged === undefined ? args : (readArgumentBytes(args)?.map(bytesToText) ?? throwLossyInputError(damaged));
  const variables = Object.entries(env).filter(([, value]) => value?.includes(REPLACEMENT_CHARACTER));
  if (variables.length === 0) return { args: exact, env };
  const texts = variables.map(([name, value]) => {
    const bytes = readEnvBytes(name, value!);
    // Variables other than ETCDCTL_* only affect rosterctl's child processes.
    if (bytes === undefined) return [name, name.startsWith('ETCDCTL_') ? throwLossyInputError(value!) : value];
    return [name, bytesToText(bytes)];
  });
  return { args: exact, env: { ...env, ...Object.fromEntries(texts) } };
}

function throwLossyInputError(text: string): never {
  const failure = new CommandError(
    `${goQuote(text)} may have contained non-UTF-8 bytes, which this platform does not preserve`,
    Exit.BAD_ARGUMENTS,
  );
  failure.hint = String.raw`pass the key and value to rosterctl txn on standard input instead: put "k\xff" "\ufffd"`;
  throw failure;
}

/** Identifies the positional arguments (start and end index) and options that hold keys or values. */
export interface BinaryArgSpec {
  args?: readonly [first: number, end: number];
  options?: readonly string[];
}

/** Maximum number of characters of an argument to show in an error message. */
const PREVIEW_LENGTH_MAX = 60;

const binaryArgSpecs = new WeakMap<Command, BinaryArgSpec>();

/** Allows non-UTF-8 bytes in the specified arguments and options. Defaults to all positional arguments. */
export function allowBinaryArgs(
  command: Command,
  spec: BinaryArgSpec = { args: [0, Number.POSITIVE_INFINITY] },
): Command {
  binaryArgSpecs.set(command, spec);
  return command;
}

/** Throws a CommandError if an argument or option that must be text contains non-UTF-8 bytes. */
export function assertTextArgs(command: Command): void {
  const { args: [first, end] = [0, 0], options = [] } = binaryArgSpecs.get(command) ?? {};
  command.args.forEach((arg, i) => {
    if (i < first || i >= end) expectText(arg);
  });
  for (const [name, value] of Object.entries(command.opts<Record<string, unknown>>())) {
    if (typeof value === 'string' && !options.includes(name)) expectText(value);
  }
}

/** Returns `text`. Throws a CommandError if it contains non-UTF-8 bytes. */
export function expectText(text: string): string {
  if (!/\p{Surrogate}/u.test(text)) return text;
  const shown = goQuote(text.length > PREVIEW_LENGTH_MAX ? `${text.slice(0, PREVIEW_LENGTH_MAX)}...` : text);
  throw new CommandError(
    `${shown} is not valid UTF-8: only v3 API keys and values can contain arbitrary bytes`,
    Exit.BAD_ARGUMENTS,
  );
}
