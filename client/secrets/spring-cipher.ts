/**
 * Decrypts values that Spring Cloud encrypted with a password (`encrypt.key`). `{cipher}` is followed by the
 * hex-encoded AES-256-CBC IV and ciphertext.
 */
import { createDecipheriv, pbkdf2Sync } from 'node:crypto';

/** The default value of Spring's `encrypt.salt`. */
const DEFAULT_SALT = 'deadbeef';
const ITERATIONS = 1_024;
const KEY_BYTES = 32;
const IV_BYTES = 16;

export class SpringCipher {
  readonly #key: Buffer;

  constructor(password: string, saltHex = DEFAULT_SALT) {
    this.#key = pbkdf2Sync(password, Buffer.from(saltHex, 'hex'), ITERATIONS, KEY_BYTES, 'sha1');
  }

  /** Returns undefined if the value was encrypted with a different password or salt. */
  decrypt(hex: string): string | undefined {
    const data = Buffer.from(hex, 'hex');
    try {
      const decipher = createDecipheriv('aes-256-cbc', this.#key, data.subarray(0, IV_BYTES));
      const bytes = Buffer.concat([decipher.update(data.subarray(IV_BYTES)), decipher.final()]);
      // CBC has no authentication tag. About one in 256 wrong passwords yields valid padding, but almost never valid
      // UTF-8 as well.
      return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
      return undefined;
    }
  }
}
