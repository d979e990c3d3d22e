/**
 * TLS configuration for either client or peer connections: the verification policy and the current credentials, which
 * files.ts replaces when the files change. Provides the options for listening and dialing.
 */
import { constants } from 'node:crypto';
import type { ConnectionOptions, PeerCertificate, TlsOptions } from 'node:tls';
import { buildTrustOptions } from '../../../lib/tls/trust-anchors.ts';
import { checkServerCertificate } from './certificate-check.ts';
import type { TlsCredentials } from './credentials.ts';
import { DEFAULT_POLICY, type TlsPolicy } from './policy.ts';
import type { RevokedNames } from './revoked-names.ts';

export class Tls {
  readonly policy: TlsPolicy;
  #credentials: TlsCredentials;
  readonly #listeners = new Set<() => void>();
  /** The reason the changed files could not be loaded, or undefined if the current files are in use. */
  reloadError: string | undefined;
  /** The cluster's revocations. Set for a member's client listeners before they accept connections. */
  revokedNames: RevokedNames | undefined;

  constructor(policy: Partial<TlsPolicy>, credentials: TlsCredentials) {
    this.policy = { ...DEFAULT_POLICY, ...policy };
    this.#credentials = credentials;
  }

  get credentials(): TlsCredentials {
    return this.#credentials;
  }

  /**
   * Replaces the credentials for new connections. Open connections are unaffected, and handshakes in progress finish
   * with the old credentials.
   */
  replace(credentials: TlsCredentials): void {
    this.#credentials = credentials;
    for (const listener of this.#listeners) listener();
  }

  /** Calls `listener` after each replacement, until the returned function is called. */
  onReplace(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Options for a tls.Server. tls-server.ts, not Node, decides after the handshake whether a client may connect. */
  serverOptions(): TlsOptions {
    const { own } = this.#credentials;
    return {
      ...(own === undefined ? {} : { cert: own.cert, key: own.key }),
      ...this.#buildCommonOptions(),
      requestCert: this.policy.demandCertificate,
      // Node would drop the connection without logging a reason; tls-server.ts rejects unauthorized clients.
      rejectUnauthorized: false,
      // A resumed session would skip verification and miss a changed CA or an expired certificate. HTTP/2 forbids
      // renegotiation.
      secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
    };
  }

  /** Options for dialing, with the current credentials. */
  dialOptions(): ConnectionOptions {
    const { own, dial = own } = this.#credentials;
    return {
      ...(dial === undefined ? {} : { cert: dial.cert, key: dial.key }),
      ...this.#buildCommonOptions(),
      rejectUnauthorized: !this.policy.selfSigned,
      checkServerIdentity: (host: string, certificate: PeerCertificate) =>
        this.policy.selfSigned ? undefined : checkServerCertificate(host, certificate, this),
    };
  }

  #buildCommonOptions(): Pick<ConnectionOptions, 'ca' | 'minVersion' | 'maxVersion' | 'ciphers'> {
    const { minVersion, maxVersion, ciphers } = this.policy;
    const { ca } = this.#credentials;
    return {
      minVersion,
      maxVersion,
      ...(ca === undefined ? {} : buildTrustOptions(ca.join(''))),
      ...(ciphers === undefined ? {} : { ciphers }),
    };
  }
}

/** Options for dialing https:// URLs. Without `tls`, servers are verified against the system CAs. */
export function dialOptions(tls: Tls | undefined): ConnectionOptions {
  return (tls ?? new Tls({}, {})).dialOptions();
}
