/** Configures TLS between the proxy and its clients from the flags. */
import { join } from 'node:path';
import type { SecureVersion } from 'node:tls';
import { toOpenSslCiphers } from '../../config/cipher-suites.ts';
import type { Logger } from '../../config/log.ts';
import { openTlsFiles, type WatchedTlsFiles } from '../../transport/tls/files.ts';
import { ensureSelfSignedFiles } from '../../transport/tls/self-signed.ts';
import type { ProxyFlags } from './flags.ts';

/** Returns undefined if clients connect without TLS. Rejects with a RosterError that names the unusable file. */
export async function openListenerTls(
  flags: ProxyFlags,
  host: string,
  log: Logger,
): Promise<WatchedTlsFiles | undefined> {
  let keyPair = { certFile: flags['cert-file'], keyFile: flags['key-file'] };
  if (keyPair.certFile === '') {
    if (!flags['auto-tls']) return undefined;
    const directory = join(flags['data-dir'], 'fixtures', 'proxy');
    const generated = await ensureSelfSignedFiles(
      directory,
      [host === '' ? 'localhost' : host],
      flags['self-signed-cert-validity'],
      Date.now(),
    );
    if (generated.expiresAt !== undefined) {
      log.warn({ file: generated.certFile, 'valid-to': generated.expiresAt }, 'created a self-signed certificate');
    }
    keyPair = { certFile: generated.certFile, keyFile: generated.keyFile };
  }
  const toSecureVersion = (value: string): SecureVersion => (value === 'TLS1.2' ? 'TLSv1.2' : 'TLSv1.3');
  const paths = {
    ...keyPair,
    dialCertFile: '',
    dialKeyFile: '',
    caFile: flags['trusted-ca-file'],
    crlFile: flags['client-crl-file'],
  };
  const policy = {
    demandCertificate: flags['trusted-ca-file'] !== '',
    minVersion: toSecureVersion(flags['tls-min-version']),
    maxVersion: toSecureVersion(flags['tls-max-version']),
    ciphers: toOpenSslCiphers(flags['listen-cipher-suites']),
  };
  return openTlsFiles(paths, policy, log);
}
