/** TLS options for connections to another store, from the files that the flags name. */
import type { TlsOptions } from '../../../client/tls.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { readTlsFiles, type TlsFileOptions } from '../../../lib/host/credential-files.ts';

export interface UpstreamTlsFiles {
  /** Paths; '' if not configured. */
  readonly cert: string;
  readonly key: string;
  readonly caCert: string;
  readonly insecureSkipVerify: boolean;
  /** Endpoints without http:// or https:// are dialed without TLS. */
  readonly insecureTransport: boolean;
}

/**
 * Undefined if endpoints without a scheme are dialed without TLS. Throws a RosterError that names the unreadable file.
 */
export function upstreamTls(files: UpstreamTlsFiles, options?: TlsFileOptions): TlsOptions | undefined {
  const { cert, key, caCert, insecureSkipVerify, insecureTransport } = files;
  if (insecureTransport && cert === '' && caCert === '' && !insecureSkipVerify) return undefined;
  if (cert !== '' && key === '')
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `the certificate ${cert} needs a key`);
  return { ...readTlsFiles({ ca: caCert, cert, key: cert && key }, options), insecureSkipVerify };
}
