/**
 * The TLS flags for clients and between members, with etcd's names and defaults, and the checks that involve several of
 * them. Does not read the files.
 */

import { UsageError } from '../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import { choice, flag, list, text, whole } from '../../lib/flags/values.ts';
import { openSslCiphers } from './cipher-suites.ts';
import { isSecureUrl } from './socket-address.ts';

const VALIDITY_YEARS_MAX = 100;

export const tlsFlags = {
  'cert-file': text('', 'certificate of this server for clients (PEM file); required for https:// listen URLs'),
  'key-file': text('', 'private key of --cert-file (PEM file)'),
  'client-cert-file': text('', 'accepted, without effect: the JSON gateway needs no connection of its own'),
  'client-key-file': text('', 'accepted, without effect, like --client-cert-file'),
  'trusted-ca-file': text(
    '',
    'CA certificates that verify clients (PEM file); every client must then have a certificate',
  ),
  'client-cert-auth': flag(
    false,
    'require client certificates signed by --trusted-ca-file; with authentication on, the common name is the user',
  ),
  'client-crl-file': text('', 'revoked client certificates (X.509 CRL, PEM or DER file)'),
  'client-cert-allowed-hostname': list('accept only client certificates that are valid for one of these host names'),
  'auto-tls': flag(false, 'create a self-signed certificate for clients if there is no --cert-file'),
  'peer-cert-file': text(
    '',
    'certificate of this member for other members (PEM file); required for https:// peer URLs',
  ),
  'peer-key-file': text('', 'private key of --peer-cert-file (PEM file)'),
  'peer-client-cert-file': text('', 'certificate for connections to other members, if not --peer-cert-file (PEM file)'),
  'peer-client-key-file': text('', 'private key of --peer-client-cert-file (PEM file)'),
  'peer-trusted-ca-file': text(
    '',
    'CA certificates that verify members (PEM file); every member must then have a certificate',
  ),
  'peer-client-cert-auth': flag(false, 'require certificates signed by --peer-trusted-ca-file of other members'),
  'peer-crl-file': text('', 'revoked certificates of members (X.509 CRL, PEM or DER file)'),
  'peer-cert-allowed-cn': list('accept only members whose certificate has one of these common names'),
  'peer-cert-allowed-hostname': list('accept only members whose certificate is valid for one of these host names'),
  'peer-skip-client-san-verification': flag(
    false,
    'do not check that a member connects from an address that its certificate names',
  ),
  'peer-auto-tls': flag(false, 'create a self-signed certificate for members if there is no --peer-cert-file'),
  'self-signed-cert-validity': whole(
    1,
    1,
    VALIDITY_YEARS_MAX,
    'validity of the certificates of --auto-tls and --peer-auto-tls, in years',
  ),
  'cipher-suites': list(
    "cipher suites for TLS 1.2, by Go's names, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256; those of TLS 1.3 are always on",
  ),
  'tls-min-version': choice('TLS1.2', ['TLS1.2', 'TLS1.3'], 'lowest TLS version that is accepted'),
  'tls-max-version': choice(
    '',
    ['', 'TLS1.2', 'TLS1.3'],
    'highest TLS version to accept (default: the newest supported)',
  ),
} as const satisfies FlagTable;

export type TlsFlags = FlagValues<typeof tlsFlags>;

interface ListenUrls {
  readonly 'listen-client-urls': readonly string[];
  readonly 'listen-peer-urls': readonly string[];
}

/** Throws UsageError. */
export function checkTlsFlags(values: TlsFlags & ListenUrls): void {
  for (const prefix of ['', 'peer-'] as const) {
    checkPairs(values, prefix);
    const [listen, cert, ca, auth, crl] = [
      prefix === '' ? 'listen-client-urls' : 'listen-peer-urls',
      `${prefix}cert-file`,
      `${prefix}trusted-ca-file`,
      `${prefix}client-cert-auth`,
      prefix === '' ? 'client-crl-file' : 'peer-crl-file',
    ] as const;
    const secure = values[listen].some(isSecureUrl);
    if (secure && values[cert] === '' && !values[`${prefix}auto-tls`]) {
      throw new UsageError(
        `an https:// URL in --${listen} needs --${cert} and --${prefix}key-file, or --${prefix}auto-tls`,
      );
    }
    if (values[auth] && values[ca] === '') throw new UsageError(`--${auth} needs --${ca}`);
    if (values[crl] !== '' && values[ca] === '')
      throw new UsageError(`--${crl} needs --${ca}: otherwise it has no effect`);
  }
  checkNames(values);
  checkVersions(values);
}

function checkPairs(values: TlsFlags, prefix: '' | 'peer-'): void {
  for (const [cert, key] of [
    [`${prefix}cert-file`, `${prefix}key-file`],
    [`${prefix}client-cert-file`, `${prefix}client-key-file`],
  ] as const) {
    if ((values[cert] === '') !== (values[key] === '')) {
      throw new UsageError(`--${cert} and --${key} must be given together`);
    }
  }
}

function checkNames(values: TlsFlags): void {
  for (const [name, ca] of [
    ['client-cert-allowed-hostname', 'trusted-ca-file'],
    ['peer-cert-allowed-cn', 'peer-trusted-ca-file'],
    ['peer-cert-allowed-hostname', 'peer-trusted-ca-file'],
  ] as const) {
    if (values[name].length > 0 && values[ca] === '') {
      throw new UsageError(`--${name} needs --${ca}: otherwise certificates are not requested`);
    }
  }
  if (values['peer-cert-allowed-cn'].length > 0 && values['peer-cert-allowed-hostname'].length > 0) {
    throw new UsageError('--peer-cert-allowed-cn and --peer-cert-allowed-hostname cannot be given together');
  }
}

function checkVersions(values: TlsFlags): void {
  const { 'tls-min-version': min, 'tls-max-version': max, 'cipher-suites': suites } = values;
  if (max !== '' && min > max) throw new UsageError(`--tls-min-version ${min} is above --tls-max-version ${max}`);
  if (min === 'TLS1.3' && suites.length > 0) {
    throw new UsageError('--cipher-suites is for TLS 1.2, which --tls-min-version TLS1.3 excludes');
  }
  openSslCiphers(suites);
}
