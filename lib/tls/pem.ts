/** The certificates and private key of a TLS client. */
import { createSecureContext } from 'node:tls';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { buildTrustOptions, type TrustOptions } from './trust-anchors.ts';

/** The certificates and private key for a TLS connection. */
export interface Pem {
  /** PEM-encoded CAs that may sign the server's certificate. Defaults to the system CAs. */
  ca?: string | Uint8Array;
  /** PEM-encoded client certificate. Set both `cert` and `key`, or neither. */
  cert?: string | Uint8Array;
  /** PEM-encoded private key of the client certificate. */
  key?: string | Uint8Array;
  /** Called for each new connection. The result replaces `ca`, `cert` and `key`. */
  reload?: () => Pem;
}

/** Throws INVALID_ARGUMENT for input that Node would silently ignore or reject with a raw OpenSSL error. */
export function checkPem({ ca, cert, key }: Pem): void {
  const invalidPemError = (text: string, cause?: unknown) => otherError(GrpcStatus.INVALID_ARGUMENT, text, { cause });
  const check = (options: Parameters<typeof createSecureContext>[0], text: string) => {
    try {
      createSecureContext(options);
    } catch (error) {
      throw invalidPemError(text, error);
    }
  };
  // Node silently ignores CA certificates that it cannot parse.
  if (ca !== undefined && !Buffer.from(ca as string).includes('CERTIFICATE-----')) {
    throw invalidPemError('the CA file contains no certificate in PEM format');
  }
  if (cert !== undefined) {
    check({ cert: Buffer.from(cert as string) }, 'the client certificate is not a valid certificate in PEM format');
  }
  if (key !== undefined) {
    check({ key: Buffer.from(key as string) }, 'the private key is not in PEM format or is protected by a passphrase');
  }
  if (cert !== undefined && key !== undefined) {
    const pair = { cert: Buffer.from(cert as string), key: Buffer.from(key as string) };
    check(pair, 'the private key does not belong to the client certificate');
  }
}

/** Builds the node:tls options for a new connection. */
export function buildTlsOptions(pem: Pem = {}): Partial<TrustOptions> & { cert?: Buffer; key?: Buffer } {
  const { ca, cert, key } = pem.reload?.() ?? pem;
  return {
    ...(ca && buildTrustOptions(Buffer.from(ca).toString())),
    ...(cert && { cert: Buffer.from(cert) }),
    ...(key && { key: Buffer.from(key) }),
  };
}
