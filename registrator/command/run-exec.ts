/** `roster registrator exec -- COMMAND`: runs the command as a service with the given flags. */
import type { Command } from 'commander';
import type { Environment } from '../../lib/flags/environment.ts';
import { freePort } from '../../lib/host/free-port.ts';
import { type ExecOptions, runExec } from '../exec/exec.ts';
import { type CliContext, makeLog } from './context.ts';
import { openRegistry } from './open-registry.ts';
import { type ServiceFlags, serviceOptions } from './service-flags.ts';
import { type StoreFlags, storeSettings } from './store-flags.ts';
import { attribute, duration, keyPart, wholeNumber } from './values.ts';

export interface ExecFlags extends ServiceFlags, StoreFlags {
  name?: string;
  id?: string;
  port?: number;
  attr: Record<string, string>;
  drain: number;
  killAfter?: number;
}

export function addExecFlags(command: Command): Command {
  return command
    .optionsGroup('Command:')
    .option('--name <name>', "service name (default: the command's file name)", keyPart)
    .option('--id <id>', 'service ID (default: <hostname>:<name>:<port>)', keyPart)
    .option(
      '--port <port>',
      'TCP port the command listens on (default: $PORT); 0 picks a free port and passes it to the command as $PORT',
      wholeNumber(0, 65_535),
    )
    .option('--attr <key=value>', 'service attribute; repeatable', attribute, {})
    .option(
      '--drain <time>',
      'how long to drain the service before sending the stop signal, in milliseconds or as a duration such as 5s',
      duration,
      0,
    )
    .option(
      '--kill-after <time>',
      'kill the command if it is still running this long after the stop signal (default: never)',
      duration,
    );
}

export async function runWrapped(
  words: [string, ...string[]],
  flags: ExecFlags,
  self: Command,
  env: Environment,
  context: CliContext,
): Promise<number> {
  const wanted = flags.port ?? portFromEnv(env.PORT);
  if (wanted === undefined)
    self.error(
      'error: no port specified: set --port or the PORT environment variable to a number from 1 to 65535, or to 0 ' +
        'to pick a free port',
    );
  const options: ExecOptions = {
    ...serviceOptions(flags),
    command: words,
    port: wanted === 0 ? await freePort() : wanted,
    attrs: flags.attr,
    drainMs: flags.drain,
  };
  if (flags.name !== undefined) options.name = flags.name;
  if (flags.id !== undefined) options.id = flags.id;
  if (flags.killAfter !== undefined) options.killAfterMs = flags.killAfter;
  if (context.onChange !== undefined) options.onChange = context.onChange;
  const log = makeLog(context, flags);
  const store = await openRegistry(storeSettings(flags, env, log));
  try {
    return await runExec(options, {
      registry: store.registry,
      records: store.client !== undefined,
      log,
      signals: context.signals ?? process,
      ...(context.stdio === undefined ? {} : { stdio: context.stdio }),
      ...(context.onReady === undefined ? {} : { onReady: context.onReady }),
    });
  } finally {
    store.close();
  }
}

function portFromEnv(text: string | undefined): number | undefined {
  const port = Number(text || 'none');
  return Number.isInteger(port) && port >= 0 && port <= 65_535 ? port : undefined;
}
