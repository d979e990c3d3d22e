/** Stands in for X.509. A certificate's text is its serial number, and serial numbers increase with time. */
import type { Certificate } from '../../../../lib/certificates/certificate.ts';
import type { Validity } from '../../../../model/certificates/validity.ts';

export interface Issued extends Validity {
  readonly serial: number;
  readonly host: string;
  readonly key: string;
  readonly issuedMs: number;
  /** From then on, the CA asks for an immediate renewal. */
  revokedMs?: number;
}

export const formatChain = (serial: number): string =>
  `-----BEGIN CERTIFICATE-----\n${serial}\n-----END CERTIFICATE-----\n`;

export const readSerial = (pem: string): number => Number(/^\d+$/m.exec(pem)?.[0]);

export function parseCertificate(text: string, issued: ReadonlyMap<number, Issued>): Certificate {
  const { host, key, validFromMs, validToMs } = issued.get(readSerial(text))!;
  if (!text.startsWith(`${key}\n`)) throw new Error('the key does not match the first certificate');
  return { pem: text, names: [host], validFromMs, validToMs };
}
