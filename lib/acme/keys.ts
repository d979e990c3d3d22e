import { createPublicKey, generateKeyPairSync } from 'node:crypto';

export interface PublicJwk {
  readonly crv: string;
  readonly kty: string;
  readonly x: string;
  readonly y: string;
}

/** Generates a P-256 private key in PKCS #8 PEM format. */
export function generateKey(): string {
  return generateKeyPairSync('ec', {
    namedCurve: 'P-256',
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  }).privateKey;
}

export function toPublicJwk(keyPem: string): PublicJwk {
  const { crv, kty, x, y } = createPublicKey(keyPem).export({ format: 'jwk' });
  if (crv !== 'P-256' || kty === undefined || x === undefined || y === undefined) {
    throw new Error('the key is not a P-256 key');
  }
  return { crv, kty, x, y };
}

/** The RFC 7638 thumbprint, which follows the token in the answer to a challenge. */
export async function computeThumbprint(keyPem: string): Promise<string> {
  const { calculateJwkThumbprint } = await import('jose');
  return calculateJwkThumbprint(toPublicJwk(keyPem), 'sha256');
}
