/** AES-256-GCM with a random nonce. The encoded form is the nonce, ciphertext and tag in base64url. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** `context` is authenticated, but not included. */
export function encryptData(key: Uint8Array, text: string, context: string): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(context));
  return Buffer.concat([nonce, cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()]).toString('base64url');
}

/** Returns undefined if the key or the context is wrong, or if the data was modified. */
export function decryptData(key: Uint8Array, encoded: string, context: string): string | undefined {
  const data = Buffer.from(encoded, 'base64url');
  const end = data.length - TAG_BYTES;
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, data.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES });
    decipher.setAAD(Buffer.from(context)).setAuthTag(data.subarray(end));
    return Buffer.concat([decipher.update(data.subarray(NONCE_BYTES, end)), decipher.final()]).toString('utf8');
  } catch {
    return undefined;
  }
}
