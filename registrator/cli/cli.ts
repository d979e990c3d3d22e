/**
 * The `roster registrator` CLI: subcommands, flags and exit codes. The subcommands are implemented in the run-*.ts
 * files.
 */

import { Command } from 'commander';
import { addFallbackFlags, addStoreFlags } from '../../client/flags/store-flags.ts';
import { takeEnvironment } from '../../client/flags/token-variable.ts';
import { findSimilarNames } from '../../core/util/similar-names.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { redirectCommandOutput, reportUsageError } from '../../exec/cli/context.ts';
import type { AgentCliContext } from './context.ts';
import { parseRegistryUri, translateLegacyFlags } from './flags/registry-uri.ts';
import { addServiceFlags } from './flags/service-flags.ts';
import { type AgentFlags, addAgentFlags, createFilesFormatOption, runAgent } from './run-agent.ts';
import { addExecFlags, type ExecFlags, runWrappedCommand } from './run-exec.ts';
import { runExplain } from './run-explain.ts';
import { runValidate } from './run-validate.ts';

const COMMANDS: readonly string[] = ['exec', 'explain', 'validate', 'help'];

/**
 * Runs `roster registrator` with the remaining arguments. Resolves to 2 for a usage error, and otherwise to the
 * subcommand's exit code. `exec` returns the wrapped command's exit code.
 */
export async function runRegistrator(argv: readonly string[], context: AgentCliContext = {}): Promise<number> {
  let status = 0;
  try {
    const args = translateLegacyFlags(argv);
    assertKnownCommand(args[0] ?? '');
    const command = createRegistratorCommand(context, (code) => {
      status = code;
    });
    await command.parseAsync(args, { from: 'user' });
    return status;
  } catch (error) {
    return reportUsageError(error, context);
  }
}

/** The agent's only positional argument is a URI, so any other non-flag first argument must be a subcommand. */
function assertKnownCommand(word: string): void {
  if (word === '' || word.startsWith('-') || word.includes('://') || COMMANDS.includes(word)) return;
  const [guess] = findSimilarNames(word, COMMANDS);
  const help =
    guess === undefined ? `expected ${COMMANDS.join(', ')}, or no command to run the agent` : `did you mean ${guess}?`;
  throw new UsageError(`unknown command ${JSON.stringify(word)}: ${help}`);
}

const GLIDERLABS_HELP = `
gliderlabs/registrator options are also accepted. -ttl-refresh, -retry-attempts
and -retry-interval have no effect because the agent always renews and retries.`;

/** Builds the command to mount under `roster`. Calls `done` with the exit code when the command finishes. */
export function createRegistratorCommand(context: AgentCliContext, done: (status: number) => void): Command {
  const env = context.env ?? takeEnvironment();
  const command = new Command('roster registrator')
    .description(
      'run the agent, which registers services from Docker containers, Kubernetes, service files or a wrapped command',
    )
    .addHelpText('after', GLIDERLABS_HELP)
    .enablePositionalOptions();
  redirectCommandOutput(command, context);
  command.argument('[registry]', 'registry URI, such as redis://HOST:PORT; shorthand for --endpoints and --prefix');
  addAgentFlags(addServiceFlags(addFallbackFlags(addStoreFlags(command)))).action(
    async (uri: string | undefined, flags: AgentFlags) => {
      if (uri !== undefined && flags.endpoints !== undefined)
        throw new UsageError('the registry is specified twice; use either --endpoints or the URI');
      done(await runAgent({ ...flags, ...(uri === undefined ? {} : parseRegistryUri(uri)) }, env, context));
    },
  );
  const exec = new Command('exec')
    .description(
      'run a command as a service under the agent: register it once it is listening and drain it before it stops',
    )
    .passThroughOptions()
    .argument('<command...>', 'the command and its arguments, after --');
  redirectCommandOutput(exec, context);
  addExecFlags(addServiceFlags(addFallbackFlags(addStoreFlags(exec)))).action(
    async (words: [string, ...string[]], flags: ExecFlags, self: Command) => {
      done(await runWrappedCommand(words, mergeParentFlags(self, flags), self, env, context));
    },
  );
  const explain = new Command('explain')
    .description(
      'show why the agent does or does not register a container or Kubernetes Service, and which setting determined each value',
    )
    .argument('<container>', 'container name or ID, or NAMESPACE/SERVICE with --kubernetes');
  redirectCommandOutput(explain, context);
  addAgentFlags(addServiceFlags(addFallbackFlags(addStoreFlags(explain)))).action(
    async (id: string, flags: AgentFlags, self: Command) => {
      done(await runExplain(id, mergeParentFlags(self, flags), env, context));
    },
  );
  const validate = new Command('validate')
    .description('list the service definitions and Consul settings that will not work with the agent')
    .argument('<path>', 'directory or file, such as /etc/consul.d')
    .addOption(createFilesFormatOption())
    .action(async (path: string, flags: Pick<AgentFlags, 'filesFormat'>, self: Command) => {
      done(await runValidate(path, mergeParentFlags(self, flags).filesFormat, context));
    });
  redirectCommandOutput(validate, context);

  return command.addCommand(exec).addCommand(explain).addCommand(validate);
}

/** Flags given before the subcommand name also apply, unless they are repeated after it. */
function mergeParentFlags<Flags extends object>(self: Command, flags: Flags): Flags {
  const parent = self.parent;
  const merged: Record<string, unknown> = Object.fromEntries(Object.entries(flags));
  for (const option of self.options) {
    const name = option.attributeName();
    if (parent?.getOptionValueSource(name) === 'cli' && self.getOptionValueSource(name) !== 'cli') {
      merged[name] = parent.getOptionValue(name);
    }
  }
  return merged as Flags;
}
