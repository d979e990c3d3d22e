import type { Command } from 'commander';
import type { Context } from '../context/context.ts';

export interface Group {
  commands: Readonly<Record<string, string>>;
  load: () => Promise<(program: Command, context: Context) => void>;
  /** Does not use gRPC. */
  offline?: boolean;
  /** Exit code of all errors, if the usual ones have another meaning in these commands. */
  failure?: number;
}

export type Generation = 2 | 3;

export interface Choice {
  generation: Generation;
  /** The commands of this API. */
  groups: readonly Group[];
  /** The full name of the command; undefined if there is none. */
  name: string | undefined;
  /** The command line without --api, and with the full name of the command. */
  args: string[];
}
