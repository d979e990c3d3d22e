/** How nginx accepts connections. */
import { PROBE_ADDRESS } from '../../routes/route-probe.ts';
import { isAtLeast } from '../common/build.ts';
import type { ProxyBuild, TemplateOptions } from '../common/setup.ts';

export const CONNECTIONS_PER_WORKER = 8_192;

export const hasHttp2 = ({ details }: ProxyBuild): boolean =>
  details === '' || details.includes('--with-http_v2_module');

/** `port` may be followed by parameters. `socket` are those that only the addresses with their own socket may have. */
export function formatListen({ hasIpv6, proxyProtocolPeers }: TemplateOptions, port: string, socket = ''): string {
  const expectsHeader = proxyProtocolPeers.length > 0;
  const end = `${port}${socket}${expectsHeader ? ' proxy_protocol' : ''};`;
  return `listen ${end}${hasIpv6 ? ` listen [::]:${end}` : ''}${expectsHeader ? ` listen ${PROBE_ADDRESS}:${port};` : ''}`;
}

export function formatTlsListen(options: TemplateOptions): string {
  const { httpsPort, build } = options;
  if (!hasHttp2(build)) return formatListen(options, `${httpsPort} ssl`);
  if (isAtLeast(build, '1.25.1')) return `${formatListen(options, `${httpsPort} ssl`)} http2 on;`;
  return formatListen(options, `${httpsPort} ssl http2`);
}

export const formatRealIpSources = (ranges: readonly string[]): string =>
  ranges.map((range) => `set_real_ip_from ${range};`).join(' ');
