/** `roster registrator exec -- COMMAND`: runs the command as a service with the given flags. */
import type { Command } from 'commander';
import { toDirectoryPrefix } from '../../client/config/config.ts';
import { parseKeyPart } from '../../client/flags/key-part.ts';
import {
  createMemberFallback,
  type FallbackFlags,
  resolveStoreSettings,
  type StoreFlags,
} from '../../client/flags/store-flags.ts';
import { NodeReporter } from '../../client/presence/node-reporter.ts';
import { addCheckFlags, type CheckFlags, describeHealthCheck, parseCheckFlags } from '../../exec/cli/check-flags.ts';
import {
  addConfigFlags,
  type ConfigFlags,
  ignoreFailingRequestsOption,
  killAfterOption,
  openUpdater,
  signalScopeOption,
  stopSignalOption,
} from '../../exec/cli/config-flags.ts';
import { createCliLogger } from '../../exec/cli/context.ts';
import {
  collectAttribute,
  createIntegerRangeParser,
  parseDurationFlag,
  toRepeatableParser,
} from '../../lib/cli/values.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { findFreePort } from '../../lib/net/free-port.ts';
import type { SignalScope } from '../../lib/process/signal-routing.ts';
import { type ExecOptions, identifyService, runExec } from '../agent/command-agent.ts';
import { DEFAULT_DRAIN_MS } from '../agent/release-wait.ts';
import type { AgentCliContext } from './context.ts';
import { buildServiceOptions, type ServiceFlags } from './flags/service-flags.ts';
import { openRegistry } from './startup/open-registry.ts';

export interface ExecFlags extends ServiceFlags, StoreFlags, FallbackFlags, ConfigFlags, CheckFlags {
  name?: string;
  id?: string;
  port?: number;
  attr: Record<string, string>;
  route?: string[];
  drain: number;
  overrides: boolean;
  stopSignal?: NodeJS.Signals;
  killAfter?: number;
  signalScope: SignalScope;
}

export function addExecFlags(command: Command): Command {
  addConfigFlags(command, { instance: 'the service ID', group: 'the service name' })
    .addOption(ignoreFailingRequestsOption())
    .optionsGroup('Command:')
    .option('--name <name>', "service name (default: the command's file name)", parseKeyPart)
    .option('--id <id>', 'service ID (default: <hostname>:<name>:<port>)', parseKeyPart)
    .option(
      '--port <port>',
      'TCP port the command listens on (default: $PORT); 0 picks a free port and passes it to the command as $PORT',
      createIntegerRangeParser(0, 65_535),
    )
    .option('--attr <key=value>', 'service attribute; repeatable', collectAttribute, {})
    .option(
      '--route <route>',
      'HTTP route to the service: HOST, HOST/PATH or /PATH, followed by options such as :strip or :sticky; repeatable',
      toRepeatableParser(String),
    )
    .option(
      '--drain <time>',
      'minimum time to drain the service before sending the stop signal, in milliseconds or as a duration such as 5s',
      parseDurationFlag,
      DEFAULT_DRAIN_MS,
    )
    .addOption(stopSignalOption())
    .addOption(killAfterOption())
    .addOption(signalScopeOption())
    .option('--no-overrides', 'ignore operator overrides in the store');
  return addCheckFlags(command);
}

export async function runWrappedCommand(
  command: [string, ...string[]],
  flags: ExecFlags,
  self: Command,
  env: Environment,
  context: AgentCliContext,
): Promise<number> {
  const requestedPort = flags.port ?? parsePortEnv(env.PORT);
  if (requestedPort === undefined)
    self.error(
      'error: no port specified: set --port or the PORT environment variable to a number from 1 to 65535, or to 0 ' +
        'to pick a free port',
    );
  const options: ExecOptions = {
    ...buildServiceOptions(flags),
    command: command,
    port: requestedPort === 0 ? await findFreePort() : requestedPort,
    attrs: flags.attr,
    // ROSTER_ROUTE is not read: in a container, the host's agent already applies it, and the two would compete.
    routes: flags.route,
    drainMs: flags.drain,
    stopSignal: flags.stopSignal,
    signalScope: flags.signalScope,
    checks: parseCheckFlags(flags, self),
  };
  if (flags.name !== undefined) options.name = flags.name;
  if (flags.id !== undefined) options.id = flags.id;
  if (flags.killAfter !== undefined) options.killAfterMs = flags.killAfter;
  if (context.onChange !== undefined) options.onChange = context.onChange;
  const log = createCliLogger(context, flags);
  const settings = resolveStoreSettings(flags, env, log, { program: 'exec', node: options.hostname });
  const store = await openRegistry(settings, createMemberFallback(settings, flags, log));
  const { client } = store;
  // With --port 0, the assigned port is excluded from the identity, because it changes on every start.
  const identity = `exec:${flags.name ?? command[0]}:${flags.id ?? requestedPort}`;
  const { hostname: node, ttlSeconds } = options;
  try {
    const { id: defaultInstance, name: service } = identifyService(options);
    const reads = flags.config?.length ? { [service]: flags.config.map(toDirectoryPrefix) } : undefined;
    const fixed = { PORT: String(options.port) };
    const names = { healthCheck: describeHealthCheck(flags, options.port), logName: `registrator exec on ${node}` };
    return await runExec(options, {
      updater: await openUpdater(client, flags, { inherited: env, fixed, defaultInstance, service, ...names, log }),
      registry: store.registry,
      records: client !== undefined,
      markers: client,
      crashes: client,
      balancers: client,
      overrides: flags.overrides ? client : undefined,
      reporter: client && new NodeReporter(client, { node, role: 'agent', identity, reads, ttlSeconds, log }),
      log,
      signals: context.signals ?? process,
      descriptors: context.descriptors,
      ...(context.stdio === undefined ? {} : { stdio: context.stdio }),
      ...(context.onReady === undefined ? {} : { onReady: context.onReady }),
    });
  } finally {
    store.close();
  }
}

function parsePortEnv(text: string | undefined): number | undefined {
  const port = Number(text || 'none');
  return Number.isInteger(port) && port >= 0 && port <= 65_535 ? port : undefined;
}
