/** The flags of `user add` and `token create` that select a role preset and its scope. */
import type { Command } from 'commander';
import { type Grant, isScopedBy, listGrants, PRESETS, type Preset, type Scope } from '../../../model/access/presets.ts';
import { findReservedPrefix } from '../../../model/prefixes.ts';
import { CommandError, Exit } from '../../context/context.ts';

export interface PresetFlags extends Scope {
  readonly preset?: readonly string[];
}

export interface ScopedPreset {
  readonly preset: Preset;
  readonly grants: readonly Grant[];
  /** Whether any scope flag was given. */
  readonly hasScope: boolean;
}

const SCOPE_FLAGS = ['prefix', 'service', 'node'] as const;

const usageError = (message: string) => new CommandError(message, Exit.BAD_ARGUMENTS);

export function addPresetFlags(command: Command): Command {
  const collect = (value: string, previous: string[] = []) => [...previous, value];
  return command
    .option('--preset <name>', `also grant a least-privilege role: ${PRESETS.join(', ')}`, collect)
    .option('--prefix <prefix>', 'key prefix that the preset covers; repeatable (default: none)', collect)
    .option('--service <name>', 'service that the preset covers; repeatable (default: all)', collect)
    .option('--node <name>', 'node of the agent or renderer, or whose files a viewer sees; repeatable', collect);
}

/** Returns undefined without --preset. Throws a CommandError for invalid flags. */
export function parsePresetFlags(flags: PresetFlags): ScopedPreset | undefined {
  const given = SCOPE_FLAGS.filter((flag) => flags[flag] !== undefined);
  if (flags.preset === undefined) {
    if (given.length > 0) throw usageError(`--${given[0]} requires --preset`);
    return undefined;
  }
  // The scope flags would apply to both, so an application would get the agent preset's write access to its --prefix.
  if (new Set(flags.preset).size > 1) {
    const error = usageError('--preset can be given only once, because each preset needs its own scope flags');
    error.hint = 'run rosterctl user add NAME --no-password once for each preset; a token then takes --user NAME';
    throw error;
  }
  const preset = PRESETS.find((name) => name === flags.preset?.[0]);
  if (preset === undefined) throw usageError(`--preset must be one of: ${PRESETS.join(', ')}`);
  for (const flag of given) {
    if (!isScopedBy(preset, flag)) throw usageError(`--${flag} does not apply to the ${preset} preset`);
    if (flags[flag]!.includes('')) throw usageError(`--${flag} cannot be empty`);
  }
  const malformed = flags.service?.find((name) => /[/,*\s]/.test(name));
  if (malformed !== undefined) throw usageError(`invalid service name "${malformed}"; pass one name per --service`);
  if (preset === 'publisher' && flags.prefix === undefined) throw usageError('the publisher preset requires --prefix');

  // Without the slash, /config/web would also cover /config/web-admin.
  const prefixes = (flags.prefix ?? []).map((prefix) => prefix.replace(/\/?$/, '/'));
  const grants = listGrants(preset, { ...flags, prefix: prefixes });
  for (const { prefix, access } of grants) {
    const reserved = access === 'readwrite' && prefixes.includes(prefix) ? findReservedPrefix(prefix) : undefined;
    if (reserved !== undefined)
      throw usageError(`--prefix ${prefix} overlaps ${reserved}, which is reserved for Roster`);
  }
  return { preset, grants, hasScope: given.length > 0 };
}
