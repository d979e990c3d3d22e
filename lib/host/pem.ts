/** The certificates and private key of a TLS client. */
import { createSecureContext } from 'node:tls';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { type TrustOptions, trustOptions } from './trust-anchors.ts';

export interface Pem {
  /** PEM of the authorities that may sign the server's certificate; those of the system if absent. */
  ca?: string | Uint8Array;
  /** PEM of the client's certificate and key; both or none. */
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
  /** Called for each new connection. The result replaces `ca`, `cert` and `key`. */
  reload?: () => Pem;
}

/** Refuses, with INVALID_ARGUMENT, what Node would throw OpenSSL's error for, or pass over. */
export function checkPem({ ca, cert, key }: Pem): void {
  const refuse = (text: string, cause?: unknown) => otherError(GrpcStatus.INVALID_ARGUMENT, text, { cause });
  const check = (options: Parameters<typeof createSecureContext>[0], text: string) => {
    try {
      createSecureContext(options);
    } catch (error) {
      throw refuse(text, error);
    }
  };
  // Node passes over authorities that it cannot read.
  if (ca !== undefined && !Buffer.from(ca as string).includes('CERTIFICATE-----')) {
    throw refuse('the CA file contains no certificate in PEM format');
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

/** The options of node:tls for a new connection. */
export function pemOptions(pem: Pem = {}): Partial<TrustOptions> & { cert?: Buffer; key?: Buffer } {
  const { ca, cert, key } = pem.reload?.() ?? pem;
  return {
    ...(ca && trustOptions(Buffer.from(ca).toString())),
    ...(cert && { cert: Buffer.from(cert) }),
    ...(key && { key: Buffer.from(key) }),
  };
}
