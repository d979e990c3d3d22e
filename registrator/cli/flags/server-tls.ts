/** TLS flags for the API and xDS servers. */

import { UsageError } from '../../../core/util/usage-error.ts';
import { readTls, type TlsFiles } from '../../../lib/http/certificate.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';

export interface ListenerTlsFlags {
  apiCertFile?: string;
  apiKeyFile?: string;
  apiTrustedCaFile?: string;
  xdsCertFile?: string;
  xdsKeyFile?: string;
  xdsTrustedCaFile?: string;
}

/**
 * Returns a server's TLS files, or undefined if TLS is not configured.
 * @throws UsageError if the files are unusable
 */
export function resolveServerTls(server: 'api' | 'xds', flags: ListenerTlsFlags): TlsFiles | undefined {
  const cert = flags[`${server}CertFile`];
  const key = flags[`${server}KeyFile`];
  const clientCa = flags[`${server}TrustedCaFile`];
  if (cert === undefined && key === undefined && clientCa === undefined) return undefined;
  if (cert === undefined || key === undefined) {
    throw new UsageError(`--${server}-cert-file and --${server}-key-file must be set together`);
  }
  const files: TlsFiles = { cert, key, clientCa };
  try {
    readTls(files);
  } catch (error) {
    throw new UsageError(`--${server}-cert-file: ${toErrorMessage(error)}`);
  }
  return files;
}
