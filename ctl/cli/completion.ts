/** Collects all rosterctl commands, subcommands and flags for the completion scripts. */
import type { Command } from 'commander';
import type { Context } from '../context/context.ts';
import type { Group } from './command-group.ts';
import { completionScript, type Place, type Shell } from './completion-scripts.ts';
import { fullProgram } from './program.ts';

export async function completion(shell: Shell, context: Context, apis: readonly (readonly Group[])[]): Promise<string> {
  return completionScript(shell, 'rosterctl', await placesOf(context, apis));
}

/** Covers both API versions. A command that exists in both is offered the flags of both. */
async function placesOf(context: Context, apis: readonly (readonly Group[])[]): Promise<Place[]> {
  const places = new Map<string, Place>();
  for (const groups of apis) collect(await fullProgram(groups, context), '', places);
  return [...places.values()];
}

function collect(command: Command, path: string, places: Map<string, Place>): void {
  const place = places.get(path) ?? { path, words: [], flags: [] };
  places.set(path, place);
  const add = (list: Place['words'], word: string, text: string) => {
    if (!list.some((one) => one.word === word)) list.push({ word, text });
  };
  for (const { long, description } of command.options) if (long) add(place.flags, long, description);
  for (const one of command.commands) {
    add(place.words, one.name(), one.description());
    collect(one, path === '' ? one.name() : `${path} ${one.name()}`, places);
  }
}
