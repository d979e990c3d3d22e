/** Collects all rosterctl commands, subcommands and flags for the completion scripts. */
import type { Command } from 'commander';
import type { Context } from '../context/context.ts';
import type { CommandGroup } from './command-group.ts';
import { type CompletionNode, renderCompletionScript, type Shell } from './completion-scripts.ts';
import { buildFullProgram } from './program.ts';

export async function generateCompletion(
  shell: Shell,
  context: Context,
  apis: readonly (readonly CommandGroup[])[],
): Promise<string> {
  return renderCompletionScript(shell, 'rosterctl', await collectCommands(context, apis));
}

/** Covers both API versions. A command that exists in both is offered the flags of both. */
async function collectCommands(
  context: Context,
  apis: readonly (readonly CommandGroup[])[],
): Promise<CompletionNode[]> {
  const nodes = new Map<string, CompletionNode>();
  for (const groups of apis) visitCommand(await buildFullProgram(groups, context), '', nodes);
  return [...nodes.values()];
}

function visitCommand(command: Command, path: string, nodes: Map<string, CompletionNode>): void {
  const node = nodes.get(path) ?? { path, words: [], flags: [] };
  nodes.set(path, node);
  const add = (list: CompletionNode['words'], word: string, text: string) => {
    if (!list.some((entry) => entry.word === word)) list.push({ word, text });
  };
  for (const { long, description } of command.options) if (long) add(node.flags, long, description);
  for (const child of command.commands) {
    add(node.words, child.name(), child.description());
    visitCommand(child, path === '' ? child.name() : `${path} ${child.name()}`, nodes);
  }
}
