/**
 * Builds the commander program for one invocation: the global flags, the fully loaded group for the selected command,
 * and name-only stubs for all other commands.
 */
import { Command } from 'commander';
import type { Context } from '../context/context.ts';
import { normalizeArgs } from '../input/arguments.ts';
import { assertTextArgs } from '../input/raw-input.ts';
import type { ApiSelection, CommandGroup } from './command-group.ts';
import { createGlobalOptions, readGlobals } from './globals.ts';
import { formatTopLevelHelp } from './help.ts';

export interface CommandTree {
  program: Command;
  /** The normalized arguments to pass to commander. */
  normalizedArgs: string[];
}

export async function buildProgram(selection: ApiSelection, context: Context): Promise<CommandTree> {
  const program = createBaseProgram(context);
  const group = findCommandGroup(selection);
  program.hook('preAction', (_, command) => assertTextArgs(command));
  await addGlobals(program, context, selection, group);
  for (const other of selection.groups) {
    if (other === group) (await other.load())(program, context);
    else for (const [name, text] of Object.entries(other.commands)) program.command(name).description(text);
  }
  // Set last, because subcommands inherit the help configuration when they are created.
  if (selection.generation === 3) {
    program.configureHelp({ formatHelp: (_, helper) => formatTopLevelHelp(program, selection.groups, helper) });
  }
  return { program, normalizedArgs: normalizeArgs(program, selection.args) };
}

/** Returns the selected command's group, or undefined if no command was given. */
export function findCommandGroup({ groups, name }: ApiSelection): CommandGroup | undefined {
  return groups.find(({ commands }) => name !== undefined && name in commands);
}

/** Builds a program with every command loaded, for the completion scripts. */
export async function buildFullProgram(groups: readonly CommandGroup[], context: Context): Promise<Command> {
  const program = createBaseProgram(context);
  for (const option of createGlobalOptions()) program.addOption(option);
  for (const group of groups) (await group.load())(program, context);
  return program;
}

function createBaseProgram({ io }: Context): Command {
  return new Command('rosterctl')
    .description('Command-line client for Roster and other etcd-compatible stores')
    .exitOverride()
    .helpCommand(false)
    .configureHelp({ showGlobalOptions: false })
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      // Print only the help for a group invoked without a subcommand; run.ts reports errors.
      writeErr: (text) => {
        if (!text.startsWith('error:')) io.stdout.write(text);
      },
    });
}

async function addGlobals(
  program: Command,
  context: Context,
  choice: ApiSelection,
  group?: CommandGroup,
): Promise<void> {
  if (choice.generation === 2) {
    const { addV2GlobalFlags: addGlobals2 } = await import('../etcdctl/v2/globals.ts');
    addGlobals2(program, context);
    return;
  }
  for (const option of createGlobalOptions()) program.addOption(option.hideHelp());
  program.hook('preAction', async (_, action) => {
    const usesContext = group?.offline !== true && group?.managesContexts !== true;
    context.globals = await readGlobals(program, context, action, usesContext);
    if (context.globals.debug) context.warn(`endpoints: ${context.globals.endpoints.join(', ')}`);
    if (group?.offline !== true) await context.loadClient();
  });
}
