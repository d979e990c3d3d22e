import type { Command } from 'commander';
import type { Context } from '../context/context.ts';

export interface CommandGroup {
  commands: Readonly<Record<string, string>>;
  load: () => Promise<(program: Command, context: Context) => void>;
  /** Set if the commands do not use gRPC. */
  offline?: boolean;
  /** Set if the commands work on saved contexts, and must therefore run even if the current one is unusable. */
  managesContexts?: boolean;
  /** Exit code for all errors, for commands in which the usual codes have a different meaning. */
  failure?: number;
}

export type ApiVersion = 2 | 3;

export interface ApiSelection {
  generation: ApiVersion;
  /** The command groups for the selected API version. */
  groups: readonly CommandGroup[];
  /** The full command name, or undefined if no command was given. */
  name: string | undefined;
  /** The arguments with --api removed and the command name expanded. */
  args: string[];
}
