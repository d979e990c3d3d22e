/** Discovers endpoints from a domain's SRV records, as etcd clients do. */
import { resolveSrv } from 'node:dns/promises';
import { CommandError } from '../context/context.ts';

/**
 * Returns the server URLs, with TLS URLs first. Non-TLS URLs are included only if `insecure` is set. Rejects if none
 * are found.
 */
export async function discoverEndpoints(domain: string, name: string, insecure: boolean): Promise<string[]> {
  const suffix = name === '' ? '' : `-${name}`;
  const [secure, plain] = await Promise.all([
    resolveUrls(`_etcd-client-ssl${suffix}._tcp.${domain}`, 'https'),
    insecure ? resolveUrls(`_etcd-client${suffix}._tcp.${domain}`, 'http') : [],
  ]);
  const urls = [...secure, ...plain];
  if (urls.length > 0) return urls;
  throw new CommandError(
    `no SRV records found for _etcd-client-ssl${suffix}._tcp or _etcd-client${suffix}._tcp in ${domain}`,
  );
}

async function resolveUrls(service: string, scheme: string): Promise<string[]> {
  const found = await resolveSrv(service).catch(() => []);
  return found.map(({ name, port }) => `${scheme}://${name.replace(/\.$/, '')}:${port}`);
}
