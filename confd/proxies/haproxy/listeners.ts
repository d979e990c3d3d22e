/** How HAProxy accepts connections. */
import { PROBE_ADDRESS } from '../../routes/route-probe.ts';
import type { TemplateOptions } from '../common/setup.ts';

/** HAProxy limits the words and the length of a line. */
const RANGES_PER_LINE = 40;

export const formatBind = ({ hasIpv6 }: TemplateOptions, port: number | string): string =>
  hasIpv6 ? `bind :::${port} v4v6` : `bind :${port}`;

/** Returns the lines of an ACL. `test` is its name and its sample. */
export function listRangeLines(test: string, ranges: readonly string[]): string[] {
  const lines: string[] = [];
  for (let at = 0; at < ranges.length; at += RANGES_PER_LINE)
    lines.push(`acl ${test} ${ranges.slice(at, at + RANGES_PER_LINE).join(' ')}`);
  return lines;
}

export function formatProxyProtocol({ proxyProtocolPeers }: TemplateOptions): string {
  if (proxyProtocolPeers.length === 0) return '';
  const rule = `tcp-request connection expect-proxy layer4 if sends_header !{ dst ${PROBE_ADDRESS} }`;
  return [...listRangeLines('sends_header src', proxyProtocolPeers), rule].map((line) => `\n  ${line}`).join('');
}
