/** Validates a certificate and its key as strictly as the proxies do, because they reject their whole file otherwise. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { toErrorMessage } from '../log/log.ts';

export const CERTIFICATE_BLOCK = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
/** Debian's level, which rejects SHA-1 signatures and RSA keys under 2,048 bits. */
const STRICT_CIPHERS = 'DEFAULT@SECLEVEL=2';

/** The proxies load a key on another curve, but then fail every handshake. */
const TLS_CURVE = /^(?:prime256v1|secp384r1|secp521r1|brainpoolP(?:256|384|512)r1)$/;

export interface Certificate {
  /** The chain, followed by the key. */
  readonly pem: string;
  /** The lowercase DNS names, which may be wildcards. */
  readonly names: readonly string[];
  readonly validFromMs: number;
  readonly validToMs: number;
}

/** `text` contains the chain and the key, in any order. Throws with the reason if they are unusable. */
export function parseCertificate(text: string): Certificate {
  const blocks = text.match(CERTIFICATE_BLOCK) ?? [];
  if (blocks.length === 0) throw new Error('the file contains no PEM certificate');
  if (blocks.length !== text.split('-----BEGIN CERTIFICATE-----').length - 1) throw new Error('the file is truncated');
  const chain = attempt('a certificate is damaged', () => blocks.map((block) => new X509Certificate(block)));
  const privateKey = parseKey(text);
  const leaf = chain[0]!;
  if (!leaf.checkPrivateKey(privateKey)) throw new Error('the key does not match the first certificate');
  const curve = privateKey.asymmetricKeyDetails?.namedCurve;
  if (curve !== undefined && !TLS_CURVE.test(curve)) throw new Error(`clients do not support the curve ${curve}`);
  const cert = chain.map(String).join('');
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
  attempt('OpenSSL rejects it', () => createSecureContext({ cert, key, ciphers: STRICT_CIPHERS }));
  const names = [...(leaf.subjectAltName ?? '').matchAll(/(?:^|, )DNS:([^,]+)/g)].map(([, name]) =>
    name!.toLowerCase(),
  );
  if (names.length === 0) throw new Error('the certificate has no DNS name in its subject alternative names');
  return { pem: cert + key, names, validFromMs: Date.parse(leaf.validFrom), validToMs: Date.parse(leaf.validTo) };
}

function parseKey(text: string): KeyObject {
  const [block] = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----.*?-----END \1-----/s.exec(text) ?? [];
  if (block === undefined) throw new Error('found no private key, in this file or in a .key file next to it');
  if (/BEGIN ENCRYPTED|Proc-Type:/.test(block)) throw new Error('the key is encrypted; remove its passphrase');
  return attempt('the key is damaged', () => createPrivateKey(block));
}

function attempt<T>(problem: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw new Error(`${problem}: ${toErrorMessage(error)}`, { cause: error });
  }
}
