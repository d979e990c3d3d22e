import type { SecureVersion } from 'node:tls';
import type { Credentials } from './credentials.ts';

export interface TlsPolicy {
  /** Clients must present a certificate that a trusted authority has signed. */
  readonly demandCertificate: boolean;
  /** The common name of the client's certificate is the user name. */
  readonly nameIsUser: boolean;
  /**
   * If not empty, the other side's certificate must have one of these common names, or be valid for one of these hosts.
   */
  readonly allowedCn: readonly string[];
  readonly allowedHostname: readonly string[];
  /** If the client's certificate names hosts, the client must connect from one of them. */
  readonly checkAddress: boolean;
  /** Certificates are self-signed on both sides, so a dialed server cannot be verified. */
  readonly selfSigned: boolean;
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
  /** OpenSSL's names; undefined: its default. */
  readonly ciphers: string | undefined;
}

/** What the other side's certificate is verified against. */
export interface TlsSettings {
  readonly policy: TlsPolicy;
  readonly credentials: Credentials;
}

export const DEFAULT_POLICY: TlsPolicy = Object.freeze({
  demandCertificate: false,
  nameIsUser: false,
  allowedCn: [],
  allowedHostname: [],
  checkAddress: false,
  selfSigned: false,
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  ciphers: undefined,
});
