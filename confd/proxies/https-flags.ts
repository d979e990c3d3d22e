/** The certificate flags that `roster confd` and `roster init renderer` share. */
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import { flag, list, literal } from '../../lib/flags/values.ts';
import { DEFAULT_GROUP, GROUP_NAME, GROUP_NAME_SYNTAX } from '../../model/certificates/record-keys.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isOneOf } from '../../model/json.ts';
import { ANY_DOMAIN, isInDomains, parseDomain } from '../../model/routes/policy.ts';
import {
  type AcmeSettings,
  type HttpsSettings,
  LETS_ENCRYPT,
  LETS_ENCRYPT_LIMITS,
  LETS_ENCRYPT_STAGING,
  LIMIT_NAMES,
  type Limits,
} from '../routes/certificates/settings.ts';

const domains = (help: string) => ({ ...list(''), takes: 'DOMAIN[,...]', help, repeatable: true }) as const;

export const HTTPS_FLAGS = {
  'certificate-group': {
    ...literal(DEFAULT_GROUP, `the load balancers with which to share stored certificates (default ${DEFAULT_GROUP})`),
    takes: 'NAME',
  },
  'mute-certificate-alerts': domains(
    'do not report missing or expiring certificates for DOMAIN and its subdomains; * stands for all; repeatable',
  ),
  'acme-email': {
    ...literal(
      '',
      "order certificates with this contact address, and accept the CA's terms of service; requires --acme-domain and --secret-key-file",
    ),
    takes: 'ADDRESS',
  },
  'acme-domain': domains('order certificates for the routed hosts in DOMAIN and its subdomains; repeatable'),
  'acme-directory': {
    ...literal('', "the CA's directory URL, or staging for Let's Encrypt's test CA (default: Let's Encrypt)"),
    takes: 'URL',
  },
  'acme-ca-file': {
    ...literal('', 'CA certificates (PEM) that verify --acme-directory (default: the public CAs)'),
    takes: 'FILE',
  },
  'acme-skip-check': flag(
    false,
    'do not fetch a test challenge through the public name before an order, for split DNS',
  ),
  'acme-dns-hook': {
    ...literal('', 'answer DNS challenges, which wildcards need, by running FILE present|cleanup FQDN VALUE'),
    takes: 'FILE',
  },
  'acme-dns-domain': domains(
    'use --acme-dns-hook only for DOMAIN and its subdomains; repeatable (default: every --acme-domain)',
  ),
  'acme-dns-resolver': {
    ...list(''),
    takes: 'IP[:PORT][,...]',
    help: "a resolver that sees the same DNS as the CA, for split DNS; repeatable (default: the system's resolvers)",
    repeatable: true,
  },
  'acme-eab-kid': {
    ...literal('', 'the key ID for external account binding; requires --acme-eab-key-file'),
    takes: 'ID',
  },
  'acme-eab-key-file': {
    ...literal('', 'file that contains the HMAC key for external account binding, in base64url'),
    takes: 'FILE',
  },
  'acme-limit': {
    ...list(''),
    takes: 'NAME=COUNT/DURATION[,...]',
    help: `a rate limit of the CA: ${LIMIT_NAMES.join(', ')}; repeatable (default: the published limits for Let's Encrypt, and none for other CAs)`,
    repeatable: true,
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof HTTPS_FLAGS> & { readonly 'secret-key-file': string };
type Given = ReadonlyMap<string, string>;

/** `given` maps each flag that is set to its name as the user wrote it. Throws a UsageError. */
export function readHttpsSettings(values: Values, given: Given): HttpsSettings {
  const group = values['certificate-group'] || DEFAULT_GROUP;
  if (!GROUP_NAME.test(group)) throw new UsageError(`${given.get('certificate-group')} ${GROUP_NAME_SYNTAX}`);
  const acme = readAcmeSettings(values, given);
  const needsStore = acme !== undefined || (given.has('certificate-group') && values['certificate-group'] !== '');
  if (needsStore && values['secret-key-file'] === '') {
    throw new UsageError(
      `${given.get(acme ? 'acme-email' : 'certificate-group')} requires --secret-key-file, which encrypts the private keys; ` +
        'create the file with "rosterctl config encrypt --secret-key-file FILE --new-key k1"',
    );
  }
  return { group, needsStore, mutedDomains: readDomains('mute-certificate-alerts', values, given), acme };
}

function readAcmeSettings(values: Values, given: Given): AcmeSettings | undefined {
  const email = values['acme-email'];
  if (email === '') {
    // An empty address turns ordering off without the need to remove the other settings.
    const dependent = given.has('acme-email') ? undefined : [...given].find(([name]) => name.startsWith('acme-'));
    if (dependent !== undefined) throw new UsageError(`${dependent[1]} requires --acme-email`);
    return undefined;
  }
  if (!/^[^\s@,?]+@[^\s@,?]+$/.test(email))
    throw new UsageError(`${given.get('acme-email')}: expected one address, such as ops@example.com`);
  const acmeDomains = readDomains('acme-domain', values, given);
  if (acmeDomains.length === 0) throw new UsageError(`${given.get('acme-email')} requires --acme-domain`);
  if (acmeDomains.includes(ANY_DOMAIN))
    throw new UsageError(`${given.get('acme-domain')}: name each domain, because any service can declare any host`);
  const directory = parseDirectory(values['acme-directory'], given);
  const builtIn = [LETS_ENCRYPT, LETS_ENCRYPT_STAGING].includes(directory) ? LETS_ENCRYPT_LIMITS : {};
  return {
    email,
    domains: acmeDomains,
    directory,
    caFile: values['acme-ca-file'] || undefined,
    skipsCheck: values['acme-skip-check'],
    limits: { ...builtIn, ...parseLimits(values['acme-limit'], given) },
    ...readDnsSettings(acmeDomains, values, given),
    externalAccount: readExternalAccount(values, given),
  };
}

function readDnsSettings(
  acmeDomains: readonly string[],
  values: Values,
  given: Given,
): Pick<AcmeSettings, 'dns' | 'dnsDomains'> {
  const { 'acme-dns-hook': hook, 'acme-dns-resolver': resolvers } = values;
  if (hook === '') {
    const dependent = (['acme-dns-domain', 'acme-dns-resolver'] as const).find((name) => values[name].length > 0);
    if (dependent !== undefined) throw new UsageError(`${given.get(dependent)} requires --acme-dns-hook`);
    return { dnsDomains: [] };
  }
  const named = readDomains('acme-dns-domain', values, given);
  const stray = named.find((domain) => !isInDomains(domain, acmeDomains));
  if (stray !== undefined) throw new UsageError(`${given.get('acme-dns-domain')}: ${stray} is not in an --acme-domain`);
  const invalid = resolvers.find((text) => !isResolverAddress(text));
  if (invalid !== undefined)
    throw new UsageError(
      `${given.get('acme-dns-resolver')}: ${JSON.stringify(invalid)}: expected an IP address, with an optional port`,
    );
  return { dnsDomains: named.length > 0 ? named : acmeDomains, dns: { hook: resolve(hook), resolvers } };
}

function isResolverAddress(text: string): boolean {
  const [, ipv6, ipv4, port] = /^(?:\[(.+)\]|([\d.]+)):([1-9]\d*)$/.exec(text) ?? [];
  return port === undefined ? isIP(text) !== 0 : isIP(ipv6 ?? ipv4!) !== 0 && Number(port) <= 65_535;
}

function readExternalAccount(values: Values, given: Given): AcmeSettings['externalAccount'] {
  const { 'acme-eab-kid': keyId, 'acme-eab-key-file': keyFile } = values;
  if (keyId === '' && keyFile === '') return undefined;
  if (keyFile === '') throw new UsageError(`${given.get('acme-eab-kid')} requires --acme-eab-key-file`);
  if (keyId === '') throw new UsageError(`${given.get('acme-eab-key-file')} requires --acme-eab-kid`);
  return { keyId, keyFile };
}

function readDomains(
  name: 'acme-domain' | 'acme-dns-domain' | 'mute-certificate-alerts',
  values: Values,
  given: Given,
): string[] {
  return values[name].map((text) => {
    const domain = parseDomain(text);
    if (!(domain instanceof InvalidRecord)) return domain;
    throw new UsageError(`${given.get(name)}: ${JSON.stringify(text)}: ${domain.reason}`);
  });
}

function parseDirectory(text: string, given: Given): string {
  if (text === '') return LETS_ENCRYPT;
  if (text === 'staging') return LETS_ENCRYPT_STAGING;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol === 'https:' && url.username + url.password === '') return url.href;
  throw new UsageError(`${given.get('acme-directory')}: expected staging, or an https:// URL without credentials`);
}

function parseLimits(items: readonly string[], given: Given): Limits {
  const entries = items.map((item) => {
    const [, name, count, period = ''] = /^(\w+)=([1-9]\d{0,8})\/(.+)$/.exec(item) ?? [];
    const periodMs = parseDuration(period);
    if (isOneOf(name, LIMIT_NAMES) && periodMs) return [name, { count: Number(count), periodMs }] as const;
    const expected = `expected NAME=COUNT/DURATION, such as orders=300/3h, with one of the names ${LIMIT_NAMES.join(', ')}`;
    throw new UsageError(`${given.get('acme-limit')}: ${JSON.stringify(item)}: ${expected}`);
  });
  return Object.fromEntries(entries);
}
