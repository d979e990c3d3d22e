/** `roster grpc-proxy start`: reads the flags and runs the proxy until it is stopped. */
import { describeFlags, VALUES_HELP } from '../../../lib/flags/help.ts';
import { createLogger } from '../../config/log.ts';
import { runStartCommand } from '../start/start-command.ts';
import { proxyFlags, readProxyFlags } from './flags.ts';
import { startProxy } from './proxy.ts';

const help = `usage: roster grpc-proxy start [flags]

Takes load off a cluster with many clients: clients that watch the same keys
share one watch, lease renewals share one stream, and serializable reads are
cached.

${VALUES_HELP}
${describeFlags(proxyFlags)}
`;

/** See runStartCommand. */
export function runGrpcProxy(args: readonly string[], signal: AbortSignal, onReady?: () => void): Promise<number> {
  return runStartCommand({ name: 'grpc-proxy', help, start }, args, signal, onReady);
}

async function start(args: readonly string[]): Promise<() => Promise<void>> {
  const { flags, ignored } = readProxyFlags(args);
  const log = createLogger({ level: flags['log-level'], format: flags['log-format'], outputs: ['default'] });
  if (ignored.length > 0) log.warn({ flags: ignored }, 'flags without effect in Roster are ignored');
  const proxy = await startProxy(flags, log);
  return async () => {
    log.info('stopping; waiting for calls in progress');
    await proxy.close();
    log.info('stopped');
  };
}
