/** An in-process proxy whose store runs in a separate process. */
import { createLogger } from '../../../../server/config/log.ts';
import { readProxyFlags } from '../../../../server/programs/grpc-proxy/flags.ts';
import { type RunningProxy, startProxy } from '../../../../server/programs/grpc-proxy/proxy.ts';

export interface TestProxy extends RunningProxy {
  /** `host:port` */
  readonly endpoint: string;
}

export async function startTestProxy(endpoints: string, ...args: string[]): Promise<TestProxy> {
  const { flags } = readProxyFlags(['--listen-addr', '127.0.0.1:0', '--endpoints', endpoints, ...args]);
  const proxy = await startProxy(flags, createLogger({ level: 'fatal', format: 'json' }));
  return Object.assign(proxy, { endpoint: proxy.url.replace(/^https?:\/\//, '') });
}
