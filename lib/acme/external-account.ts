/** External account binding (RFC 8555, section 7.3.4), which ties a new ACME account to a customer account at the CA. */
import { readSmallFileSync } from '../files/read-file.ts';
import { toErrorMessage } from '../log/log.ts';

export interface ExternalAccount {
  readonly keyId: string;
  /** Called for each registration, so that a replaced key needs no restart. */
  readKey(): Uint8Array;
}

/** Throws an error that does not quote the file. */
export function readMacKey(path: string): Uint8Array {
  const text = readSmallFileSync(path).toString().trim();
  // CAs differ in the alphabet and the padding, and Node.js decodes all variants.
  if (!/^[\w+/-]{2,}={0,2}$/.test(text)) throw new Error(`${path} must contain only the CA's HMAC key, in base64url`);
  return Buffer.from(text, 'base64url');
}

/** Returns why the key cannot be read. */
export function checkMacKey(path: string): string | undefined {
  try {
    readMacKey(path);
    return undefined;
  } catch (error) {
    return toErrorMessage(error);
  }
}
