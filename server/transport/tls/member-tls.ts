/**
 * Builds a member's client and peer TLS configuration from its flags, and reloads each when its files change. Also
 * creates the certificates for --auto-tls and --peer-auto-tls.
 */
import { join } from 'node:path';
import type { SecureVersion } from 'node:tls';
import { toOpenSslCiphers } from '../../config/cipher-suites.ts';
import type { Logger } from '../../config/log.ts';
import { isSecureUrl, resolveRequestTarget } from '../../config/socket-address.ts';
import type { TlsFlags } from '../../config/tls-flags.ts';
import type { TlsCredentialPaths } from './credentials.ts';
import { openTlsFiles, type WatchedTlsFiles } from './files.ts';
import type { TlsPolicy } from './policy.ts';
import { ensureSelfSignedFiles } from './self-signed.ts';
import type { Tls } from './tls.ts';

export type MemberTlsFlags = TlsFlags & {
  readonly 'data-dir': string;
  readonly 'listen-client-urls': readonly string[];
  readonly 'listen-peer-urls': readonly string[];
};

export interface MemberTls {
  /** Undefined if no flag configures TLS. */
  readonly client: Tls | undefined;
  readonly peer: Tls | undefined;
  /** Stops checking the files. */
  close(): void;
}

/** Rejects with a RosterError that names the unusable file. */
export async function openMemberTls(flags: MemberTlsFlags, log: Logger): Promise<MemberTls> {
  warnAboutIgnoredFlags(flags, log);
  const client = await openEndpointTls(flags, '', log);
  try {
    const peer = await openEndpointTls(flags, 'peer-', log);
    return {
      client: client?.tls,
      peer: peer?.tls,
      close() {
        client?.close();
        peer?.close();
      },
    };
  } catch (error) {
    client?.close();
    throw error;
  }
}

async function openEndpointTls(
  flags: MemberTlsFlags,
  prefix: '' | 'peer-',
  log: Logger,
): Promise<WatchedTlsFiles | undefined> {
  const paths = pathsFromFlags(flags, prefix);
  const urls = flags[prefix === '' ? 'listen-client-urls' : 'listen-peer-urls'];
  const secure = urls.some(isSecureUrl);
  const automatic = flags[`${prefix}auto-tls`] && paths.certFile === '' && secure;
  if (automatic) {
    const generated = await ensureAutoTlsFiles(flags, prefix, urls, log);
    return openTlsFiles({ ...paths, ...generated }, { ...policyFromFlags(flags, prefix), selfSigned: true }, log);
  }
  if (Object.values(paths).every((path) => path === '')) return undefined;
  // These flags have no effect unless a client URL uses TLS, because members are dialed with the peer flags.
  if (prefix === '' && !secure) return undefined;
  return openTlsFiles(paths, policyFromFlags(flags, prefix), log);
}

function pathsFromFlags(flags: MemberTlsFlags, prefix: '' | 'peer-'): TlsCredentialPaths {
  return {
    certFile: flags[`${prefix}cert-file`],
    keyFile: flags[`${prefix}key-file`],
    dialCertFile: prefix === '' ? '' : flags['peer-client-cert-file'],
    dialKeyFile: prefix === '' ? '' : flags['peer-client-key-file'],
    caFile: flags[`${prefix}trusted-ca-file`],
    crlFile: flags[prefix === '' ? 'client-crl-file' : 'peer-crl-file'],
  };
}

function policyFromFlags(flags: MemberTlsFlags, prefix: '' | 'peer-'): Partial<TlsPolicy> {
  const parseVersion = (value: string, fallback: SecureVersion): SecureVersion =>
    value === '' ? fallback : value === 'TLS1.2' ? 'TLSv1.2' : 'TLSv1.3';
  const peer = prefix === 'peer-';
  return {
    // As in etcd, a trusted CA file alone already requires client certificates.
    demandCertificate: flags[`${prefix}client-cert-auth`] || flags[`${prefix}trusted-ca-file`] !== '',
    isCertificateOptional: !peer && flags['client-cert-optional'],
    nameIsUser: !peer && flags['client-cert-auth'],
    allowedCn: peer ? flags['peer-cert-allowed-cn'] : [],
    allowedHostname: flags[peer ? 'peer-cert-allowed-hostname' : 'client-cert-allowed-hostname'],
    checkAddress: peer && !flags['peer-skip-client-san-verification'],
    minVersion: parseVersion(flags['tls-min-version'], 'TLSv1.2'),
    maxVersion: parseVersion(flags['tls-max-version'], 'TLSv1.3'),
    ciphers: toOpenSslCiphers(flags['cipher-suites']),
  };
}

async function ensureAutoTlsFiles(
  flags: MemberTlsFlags,
  prefix: '' | 'peer-',
  urls: readonly string[],
  log: Logger,
): Promise<Pick<TlsCredentialPaths, 'certFile' | 'keyFile'>> {
  const directory = join(flags['data-dir'], 'fixtures', prefix === '' ? 'client' : 'peer');
  const hosts = [...new Set(urls.map((url) => resolveRequestTarget(url, '/').url.hostname.replace(/^\[|\]$/g, '')))];
  const { certFile, keyFile, expiresAt } = await ensureSelfSignedFiles(
    directory,
    hosts,
    flags['self-signed-cert-validity'],
    Date.now(),
  );
  if (expiresAt !== undefined) log.warn({ file: certFile, 'valid-to': expiresAt }, 'created a self-signed certificate');
  return { certFile, keyFile };
}

/** Warns about security flags that have no effect. */
function warnAboutIgnoredFlags(flags: MemberTlsFlags, log: Logger): void {
  if (flags['client-cert-file'] !== '') {
    log.info('--client-cert-file and --client-key-file have no effect: the JSON gateway is built into the server');
  }
  for (const prefix of ['', 'peer-'] as const) {
    const side = prefix === '' ? 'client' : 'peer';
    if (flags[`${prefix}auto-tls`] && flags[`${prefix}cert-file`] !== '') {
      log.warn(`ignoring --${prefix}auto-tls because --${prefix}cert-file is set`);
    }
    for (const url of flags[`listen-${side}-urls`].filter((candidate) => !isSecureUrl(candidate))) {
      const ignored = [`${prefix}cert-file`, `${prefix}client-cert-auth`, `${prefix}auto-tls`] as const;
      const given = ignored.filter((name) => flags[name] !== '' && flags[name] !== false);
      if (given.length > 0) log.warn({ url }, `ignoring --${given.join(', --')} for a URL that does not use TLS`);
    }
  }
}
