/**
 * Runs rosterctl as a function that takes arguments and streams and returns the exit code. Process-level side effects
 * are left to main.ts.
 */
import { CommanderError } from 'commander';
import { RosterError } from '../../core/errors.ts';
import { CommandError, Context, Exit, type Io, PlainError } from '../context/context.ts';
import { selectApi } from './api-version.ts';
import type { ApiSelection, ApiVersion } from './command-group.ts';
import { buildProgram, type CommandTree, findCommandGroup } from './program.ts';
import { formatUsageError } from './usage-errors.ts';

/** Runs one command line. `args` excludes the node executable and script path. */
export async function run(args: readonly string[], io: Io): Promise<number> {
  const dashes = args.indexOf('--');
  const context = new Context(io, dashes === -1 ? undefined : args.slice(dashes + 1));
  let choice: ApiSelection | undefined;
  let built: CommandTree | undefined;
  try {
    choice = selectApi(args, io.env);
    built = await buildProgram(choice, context);
    await built.program.parseAsync(built.normalizedArgs, { from: 'user' });
    return context.exitCode ?? (io.signal.aborted && choice.generation === 3 ? Exit.INTERRUPTED : Exit.OK);
  } catch (error) {
    const code =
      error instanceof CommanderError
        ? handleUsageError(error, context, built!)
        : handleCommandError(error, context, choice?.generation ?? 3);
    if (code === Exit.OK || code === Exit.INTERRUPTED) return code;
    return (choice && findCommandGroup(choice)?.failure) ?? code;
  } finally {
    context.close();
  }
}

function handleUsageError(error: CommanderError, context: Context, { program, normalizedArgs }: CommandTree): number {
  // A command group invoked without a subcommand prints its help.
  if (error.code === 'commander.help' || error.exitCode === 0) return Exit.OK;
  context.warn(`Error: ${formatUsageError(error, program, normalizedArgs)}`);
  return Exit.ERROR;
}

function handleCommandError(error: unknown, context: Context, apiVersion: ApiVersion): number {
  if (context.io.signal.aborted)
    return apiVersion === 2 || context.wasStoppedByClosedOutput ? Exit.OK : Exit.INTERRUPTED;
  if (error instanceof CommandError) {
    if (error.message !== '') context.warn(error instanceof PlainError ? error.message : `Error: ${error.message}`);
    if (error.hint !== undefined) context.warn(`hint: ${error.hint}`);
    if (error.cause instanceof RosterError) context.printHint(error.cause);
    return error.exitCode;
  }
  if (!(error instanceof RosterError)) throw error;
  context.warn(`Error: ${error.message}`);
  context.printHint(error);
  // Match etcdctl, where an authentication failure occurs while creating the client and counts as a connection error.
  return error.code === 'AuthFailed' ? Exit.BAD_CONNECTION : Exit.ERROR;
}
