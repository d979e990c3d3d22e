/**
 * The user that a client certificate names: the subject's common name, if the listener has verified the certificate.
 */
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';

const ignored = new WeakSet<Duplex>();

/** The certificate of this connection grants access but does not identify a user. */
export function ignoreCommonName(socket: Duplex): void {
  ignored.add(socket);
}

/**
 * Undefined for cleartext connections, without a verified certificate, and if the certificate has more than one common
 * name, since the user would be ambiguous.
 */
export function commonNameOf(socket: Duplex): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized || ignored.has(socket)) return undefined;
  const name: unknown = socket.getPeerCertificate().subject?.CN;
  return typeof name === 'string' && name !== '' ? name : undefined;
}
