import type { SecureVersion } from 'node:tls';
import type { TlsCredentials } from './credentials.ts';

export interface TlsPolicy {
  /** Clients must present a certificate signed by a trusted CA. */
  readonly demandCertificate: boolean;
  /** A client may present none instead, and must then authenticate each request. An invalid one is still rejected. */
  readonly isCertificateOptional: boolean;
  /** The client certificate's common name is used as the username. */
  readonly nameIsUser: boolean;
  /** If non-empty, the remote certificate must have one of these common names or be valid for one of these hosts. */
  readonly allowedCn: readonly string[];
  readonly allowedHostname: readonly string[];
  /** If the client certificate lists hosts, the client must connect from one of them. */
  readonly checkAddress: boolean;
  /** Certificates are self-signed on both sides, so a dialed server cannot be verified. */
  readonly selfSigned: boolean;
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
  /** OpenSSL cipher names, or undefined for the OpenSSL default. */
  readonly ciphers: string | undefined;
}

/** The policy and credentials used to verify the remote certificate. */
export interface TlsVerifySettings {
  readonly policy: TlsPolicy;
  readonly credentials: TlsCredentials;
}

export const DEFAULT_POLICY: TlsPolicy = Object.freeze({
  demandCertificate: false,
  isCertificateOptional: false,
  nameIsUser: false,
  allowedCn: [],
  allowedHostname: [],
  checkAddress: false,
  selfSigned: false,
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  ciphers: undefined,
});
