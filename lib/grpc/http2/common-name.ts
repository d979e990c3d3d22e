/**
 * Identifies the user from a client certificate: the subject's common name, provided that the listener has verified the
 * certificate.
 */
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';

const ignoredSockets = new WeakSet<Duplex>();
const uncertifiedSockets = new WeakSet<Duplex>();

/** Marks a connection whose certificate grants access but does not identify a user. */
export function ignoreCommonName(socket: Duplex): void {
  ignoredSockets.add(socket);
}

/** Marks a connection that was accepted only because client certificates are optional. */
export function markMissingCertificate(socket: Duplex): void {
  uncertifiedSockets.add(socket);
}

export function isCertificateMissing(socket: Duplex): boolean {
  return uncertifiedSockets.has(socket);
}

/**
 * Returns undefined for a cleartext connection, a missing or unverified certificate, or a certificate with several
 * common names, where the user would be ambiguous.
 */
export function readCommonName(socket: Duplex): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized || ignoredSockets.has(socket)) return undefined;
  const name: unknown = socket.getPeerCertificate().subject?.CN;
  return typeof name === 'string' && name !== '' ? name : undefined;
}
