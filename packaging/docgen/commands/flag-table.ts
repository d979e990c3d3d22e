/** Reads flags that are defined in a table (lib/flags). */
import { formatFlagValue } from '../../../lib/flags/help.ts';
import type { Flag, FlagTable } from '../../../lib/flags/table.ts';
import type { FlagDoc } from './command.ts';

export function readFlag(name: string, flag: Flag<unknown>): FlagDoc {
  const { boolean, bareValue, takes = 'STRING', initial, help } = flag;
  const argument = bareValue === undefined ? takes : `[${takes}]`;
  return {
    name: `--${name}`,
    argument: boolean ? '' : argument,
    initial: initial === undefined ? '' : formatFlagValue(flag, initial),
    description: help,
  };
}

export function readFlagTable(table: FlagTable): FlagDoc[] {
  return Object.entries(table).map(([name, flag]) => readFlag(name, flag));
}
