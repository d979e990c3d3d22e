/** The `roster exec` CLI, which supplies configuration to a command without loading the agent. */
import { hostname } from 'node:os';
import { Command } from 'commander';
import {
  addFallbackFlags,
  addStoreFlags,
  createMemberFallback,
  type FallbackFlags,
  openStore,
  resolveStoreSettings,
  type StoreFlags,
} from '../../client/flags/store-flags.ts';
import { takeEnvironment } from '../../client/flags/token-variable.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { createIntegerRangeParser } from '../../lib/cli/values.ts';
import type { SignalScope } from '../../lib/process/signal-routing.ts';
import { watchLocalHealth } from '../health.ts';
import { Supervisor } from '../supervisor.ts';
import { addCheckFlags, type CheckFlags, describeHealthCheck, parseCheckFlags } from './check-flags.ts';
import {
  addConfigFlags,
  type ConfigFlags,
  killAfterOption,
  openUpdater,
  signalScopeOption,
  stopSignalOption,
} from './config-flags.ts';
import {
  addLogFlags,
  type CliContext,
  createCliLogger,
  type LogFlags,
  redirectCommandOutput,
  reportUsageError,
} from './context.ts';

const HELP = `
Forwards signals to the command and exits with its status, or with 125 if the
configuration cannot be loaded. After a change, instances restart in turn. If
the command fails with the new values, it returns to the previous ones and the
rollout halts. Without --port or a check, it is healthy while it runs.

To also register the command as a service, run it under the agent with
roster registrator exec --config.

Example:
  $ roster exec --config /config/shared/ /config/web/ -- python3 app.py`;

type Flags = ConfigFlags &
  CheckFlags &
  StoreFlags &
  FallbackFlags &
  LogFlags & {
    stateDir?: string;
    port?: number;
    stopSignal?: NodeJS.Signals;
    killAfter?: number;
    signalScope: SignalScope;
  };

/** Resolves with the exit status. */
export async function runExecCli(argv: readonly string[], context: CliContext = {}): Promise<number> {
  const command = createExecCommand(context);
  try {
    command.parse(argv, { from: 'user' });
    return await run(command, context);
  } catch (error) {
    return reportUsageError(error, context);
  }
}

export function createExecCommand(context: CliContext): Command {
  const command = new Command('roster exec')
    .description('run a command with its configuration as environment variables')
    .usage('--config PREFIX... [options] -- COMMAND...')
    .argument('[command...]', 'the command and its arguments, after --')
    .passThroughOptions()
    .addHelpText('after', HELP);
  redirectCommandOutput(command, context);
  addConfigFlags(command, { instance: 'the hostname', group: 'the last prefix' });
  addCheckFlags(command).option(
    '--port <port>',
    'the command is healthy only while it listens on this TCP port',
    createIntegerRangeParser(1, 65_535),
  );
  addFallbackFlags(addStoreFlags(command, { redis: false })).option(
    '--state-dir <dir>',
    'directory in which to persist the host credential and cluster members',
  );
  return addLogFlags(command).addOption(stopSignalOption()).addOption(killAfterOption()).addOption(signalScopeOption());
}

async function run(self: Command, context: CliContext): Promise<number> {
  const [file, ...args] = self.args;
  const flags = self.opts<Flags>();
  if (flags.config === undefined) throw new UsageError('--config is required');
  if (!file) throw new UsageError('missing command: put it after --, as in roster exec --config /config/web/ -- env');
  const checks = parseCheckFlags(flags, self);
  if (flags.port === undefined && (flags.checkGrpc || flags.checkHttp?.startsWith('/')))
    throw new UsageError('--check-grpc, and --check-http with a path, require --port');
  const { env = takeEnvironment(), signals = process, stdio, descriptors, onReady: onConfigured } = context;
  const log = createCliLogger(context, flags);
  const settings = resolveStoreSettings(flags, env, log);
  const client = openStore(settings, 'exec', createMemberFallback(settings, flags, log));
  try {
    const updater = await openUpdater(client, flags, {
      inherited: env,
      fixed: {},
      defaultInstance: hostname(),
      healthCheck: describeHealthCheck(flags, flags.port),
      logName: `roster exec on ${hostname()}`,
      log,
    });
    const command = [file, ...args] as const;
    return await new Supervisor({
      command,
      updater,
      watchHealth: watchLocalHealth(flags.port, checks, log),
      stopSignal: flags.stopSignal,
      killAfterMs: flags.killAfter,
      signalScope: flags.signalScope,
      log,
      signals,
      stdio,
      descriptors,
      onConfigured,
    }).run();
  } finally {
    client.close();
  }
}
