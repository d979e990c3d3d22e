/** The command line of `roster exec`, which configures a command without loading the agent. */
import { hostname } from 'node:os';
import { Command } from 'commander';
import type { SignalScope } from '../lib/process/signal-routing.ts';
import {
  addConfigFlags,
  type ConfigFlags,
  killAfterOption,
  openConfig,
  signalScopeOption,
} from './command/config-flags.ts';
import {
  addLogFlags,
  type CliContext,
  type LogFlags,
  makeLog,
  quiet,
  reportUsageError,
  UsageError,
} from './command/context.ts';
import { addStoreFlags, openStore, type StoreFlags, storeSettings } from './command/store-flags.ts';
import { Supervisor } from './exec/supervisor.ts';

const HELP = `
Forwards signals to the command and exits with its status, or with 125 if the
configuration cannot be loaded. If the command fails during a canary, the
release is rejected and the command restarts with the stable release.

To also register the command as a service, use roster registrator exec --config.

Example:
  $ roster exec --config /config/shared/ /config/web/ -- python3 app.py`;

type Flags = ConfigFlags & StoreFlags & LogFlags & { killAfter?: number; signalScope: SignalScope };

/** Resolves with the exit status. */
export async function runExecCli(argv: readonly string[], context: CliContext = {}): Promise<number> {
  const command = new Command('roster exec')
    .description('run a command with its configuration as environment variables')
    .usage('--config PREFIX... [options] -- COMMAND...')
    .argument('[command...]', 'the command and its arguments, after --')
    .passThroughOptions()
    .addHelpText('after', HELP);
  quiet(command, context);
  addLogFlags(addStoreFlags(addConfigFlags(command, 'the hostname'), { redis: false }))
    .addOption(killAfterOption())
    .addOption(signalScopeOption());
  try {
    command.parse(argv, { from: 'user' });
    return await run(command.args, command.opts<Flags>(), context);
  } catch (error) {
    return reportUsageError(error, context);
  }
}

async function run([file, ...args]: readonly string[], flags: Flags, context: CliContext): Promise<number> {
  if (flags.config === undefined) throw new UsageError('--config is required');
  if (!file) throw new UsageError('missing command: put it after --, as in roster exec --config /config/web/ -- env');
  const { env = process.env, signals = process, stdio, descriptors, onReady: onConfigured } = context;
  const log = makeLog(context, flags);
  const client = openStore(storeSettings(flags, env, log), 'exec');
  try {
    const config = await openConfig(client, flags, { inherited: env, fixed: {}, defaultInstance: hostname() });
    const command = [file, ...args] as const;
    return await new Supervisor({
      command,
      config,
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
