/**
 * Opens what Spring Cloud has encrypted with a password (`encrypt.key`). After `{cipher}` come the IV and the ciphertext of
 * AES-256-CBC as hex digits.
 */
import { createDecipheriv, pbkdf2Sync } from 'node:crypto';

/** The default of Spring's `encrypt.salt`. */
const DEFAULT_SALT = 'deadbeef';
const ITERATIONS = 1_024;
const KEY_BYTES = 32;
const IV_BYTES = 16;

export class SpringCipher {
  readonly #key: Buffer;

  constructor(password: string, saltHex = DEFAULT_SALT) {
    this.#key = pbkdf2Sync(password, Buffer.from(saltHex, 'hex'), ITERATIONS, KEY_BYTES, 'sha1');
  }

  /** Returns undefined if the text was encrypted with another password or salt. */
  open(hex: string): string | undefined {
    const data = Buffer.from(hex, 'hex');
    try {
      const decipher = createDecipheriv('aes-256-cbc', this.#key, data.subarray(0, IV_BYTES));
      const bytes = Buffer.concat([decipher.update(data.subarray(IV_BYTES)), decipher.final()]);
      // CBC has no tag. One wrong password in 256 gives a valid padding, but hardly ever UTF-8 as well.
      return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
      return undefined;
    }
  }
}
