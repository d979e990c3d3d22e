/** `roster grpc-proxy start`: reads the flags and runs the proxy until it is stopped. */
import { describeFlags, VALUES_HELP } from '../../../lib/flags/help.ts';
import { createLogger } from '../../config/log.ts';
import { runStartCommand } from '../start/start-command.ts';
import { proxyFlags, readProxyFlags } from './flags.ts';
import { startProxy } from './proxy.ts';

export const PROXY_HELP = `usage: roster grpc-proxy start [flags]

Reduces the load on a cluster with many clients. The proxy coalesces watches on
the same keys, sends lease renewals over one stream, and caches serializable
reads.

${VALUES_HELP}
${describeFlags(proxyFlags)}
`;

/** See runStartCommand. */
export function runGrpcProxy(args: readonly string[], signal: AbortSignal, onReady?: () => void): Promise<number> {
  return runStartCommand({ name: 'grpc-proxy', help: PROXY_HELP, start }, args, signal, onReady);
}

async function start(args: readonly string[]): Promise<() => Promise<void>> {
  const { flags, ignored } = readProxyFlags(args);
  const log = createLogger({ level: flags['log-level'], format: flags['log-format'], outputs: ['default'] });
  if (ignored.length > 0) log.warn({ flags: ignored }, 'ignoring flags that have no effect in Roster');
  const proxy = await startProxy(flags, log);
  return async () => {
    log.info('stopping; waiting for in-flight requests');
    await proxy.close();
    log.info('stopped');
  };
}
