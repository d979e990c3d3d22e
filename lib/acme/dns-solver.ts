/** Answers DNS-01 challenges with the user's hook and the real DNS. */
import { createHash } from 'node:crypto';
import { toErrorMessage } from '../log/log.ts';
import { AcmeError } from './authority.ts';
import type { DnsSolver } from './dns-challenge.ts';
import { runHook } from './dns-hook.ts';
import { DnsLookup, type DnsLookupOptions } from './dns-lookup.ts';
import { cleanText } from './problems.ts';

export function createDnsSolver(hook: string, thumbprint: string, options: DnsLookupOptions): DnsSolver {
  const lookup = new DnsLookup(options);
  return {
    async locate(host, token) {
      const name = await lookup.findChallengeName(host).catch((error: unknown) => {
        throw new AcmeError('failed', cleanText(`cannot look up the DNS challenge: ${toErrorMessage(error)}`));
      });
      return { name, value: createHash('sha256').update(`${token}.${thumbprint}`).digest('base64url') };
    },
    runHook: (verb, record) => runHook(hook, verb, record, options.signal),
    lookUp: (record) =>
      lookup.listLagging(record).then(
        (servers) => (servers.length === 0 ? undefined : cleanText(`it is missing on ${servers.join(', ')}`)),
        (error: unknown) => cleanText(toErrorMessage(error)),
      ),
  };
}
