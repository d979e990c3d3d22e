/** The `version`, `options` and `completion` commands, which work without a server. */
import type { Command } from 'commander';
import { ROSTER_COMMIT, ROSTER_VERSION } from '../../server/config/version.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';
import type { CommandGroup } from './command-group.ts';
import { createGlobalOptions } from './globals.ts';

/** The version of the etcd API that rosterctl supports. */
const API_VERSION = '3.7';

export function addAboutCommands(program: Command, context: Context, apis: readonly (readonly CommandGroup[])[]): void {
  program
    .command('version')
    .description('Prints the version of rosterctl')
    .action(() => {
      context.print(`rosterctl version: ${ROSTER_VERSION}`);
      context.print(`API version: ${API_VERSION}`);
      context.print(`commit: ${ROSTER_COMMIT || 'unknown'}`);
    });
  program
    .command('options')
    .description('Lists the global flags')
    .action(() => {
      context.print('The following options can be passed to any command, or set as ETCDCTL_<NAME>:\n');
      const options = createGlobalOptions();
      const width = Math.max(...options.map(({ flags }) => flags.length));
      for (const { flags, description, defaultValue } of options) {
        const value = defaultValue === undefined || defaultValue === '' ? '' : ` (default: ${defaultValue})`;
        context.print(`  ${flags.padEnd(width)}  ${description}${value}`);
      }
    });
  program
    .command('completion [args...]')
    .usage('bash|zsh|fish')
    .description('Generates completion scripts for bash, zsh and fish')
    .addHelpText(
      'after',
      `
Examples:
  $ source <(rosterctl completion bash)
  $ rosterctl completion zsh > "\${fpath[1]}/_rosterctl"
  $ rosterctl completion fish > ~/.config/fish/completions/rosterctl.fish`,
    )
    .action(async (args: string[]) => {
      const [{ generateCompletion: completion }, { SHELLS }] = await Promise.all([
        import('./completion.ts'),
        import('./completion-scripts.ts'),
      ]);
      const shell = SHELLS.find((name) => name === args[0]);
      if (args.length !== 1 || shell === undefined) {
        throw new CommandError(`completion requires one of these shells: ${SHELLS.join(', ')}`, Exit.BAD_ARGUMENTS);
      }
      context.io.stdout.write(await completion(shell, context, apis));
    });
}
