/**
 * Encrypts strings for holders of a key file. `sealed(KEY.DATA)` can appear anywhere in a value, and the store only
 * ever sees that form. DATA is the base64url-encoded AES-256-GCM nonce, ciphertext and tag.
 */
import { hkdfSync, randomBytes } from 'node:crypto';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import {
  containsDamagedCiphertext,
  DAMAGED_REASON,
  ENCRYPTED_PATTERN,
  SEALED_PATTERN,
} from '../../model/config/encrypted-value.ts';
import { decryptData, encryptData } from './aes-gcm.ts';
import { SpringCipher } from './spring-cipher.ts';

const KEY_BYTES = 32;
const SPRING_PASSWORD = 'cipher';
const SPRING_SALT = 'cipher-salt';

interface ParsedKeyFile {
  readonly keys: ReadonlyMap<string, Uint8Array>;
  readonly spring: SpringCipher | undefined;
}

function parseKeyFile(text: string, file: string): ParsedKeyFile {
  const keys = new Map<string, Uint8Array>();
  const spring = new Map<string, string>();
  for (const [index, raw] of text.split(/\r\n?|\n/).entries()) {
    // This also removes a byte-order mark.
    const line = raw.trim();
    if (line === '' || line.startsWith('#')) continue;
    const location = `${file}, line ${index + 1}`;
    const [, name = '', secret = ''] = /^([A-Za-z0-9-]{1,32})\s+(.+)$/.exec(line) ?? [];
    if (keys.has(name) || spring.has(name)) throw preconditionError(`${location}: duplicate key name ${name}`);
    if (name === SPRING_SALT && !/^(?:[0-9a-f]{2})+$/i.test(secret)) {
      throw preconditionError(`${location}: expected Spring's encrypt.salt in hexadecimal`);
    }
    const key = Buffer.from(secret, 'base64url');
    if (name === SPRING_PASSWORD || name === SPRING_SALT) spring.set(name, secret);
    else if (/^[A-Za-z0-9_+/-]+=*$/.test(secret) && key.length === KEY_BYTES) keys.set(name, key);
    else
      throw preconditionError(
        `${location}: expected a name and a key, as written by "rosterctl config encrypt --new-key"`,
      );
  }
  const password = spring.get(SPRING_PASSWORD);
  return { keys, spring: password === undefined ? undefined : new SpringCipher(password, spring.get(SPRING_SALT)) };
}

/** The keys in a key file. The first key encrypts, and any of them can decrypt. */
export class SecretKeys {
  readonly #file: string;
  readonly #keys: ReadonlyMap<string, Uint8Array>;
  readonly #spring: SpringCipher | undefined;

  private constructor(file: string, { keys, spring }: ParsedKeyFile) {
    this.#file = file;
    this.#keys = keys;
    this.#spring = spring;
  }

  /** Parses the contents of a key file. Errors name `file` and the line number, and never include key material. */
  static parse(text: string, file: string): SecretKeys {
    const lines = parseKeyFile(text, file);
    if (lines.keys.size === 0 && lines.spring === undefined) throw preconditionError(`${file} contains no keys`);
    return new SecretKeys(file, lines);
  }

  /** Stands in for a key file that cannot be read. It decrypts nothing, and leaves nothing encrypted either. */
  static none(file: string): SecretKeys {
    return new SecretKeys(file, { keys: new Map(), spring: undefined });
  }

  /** Returns the key file contents with a new key prepended. */
  static withNewKey(text: string, file: string, name: string): string {
    if (parseKeyFile(text, file).keys.has(name)) {
      throw preconditionError(`${file} already has a key named ${name}; choose a different name`);
    }
    return SecretKeys.generateKeyLine(name) + text;
  }

  /** Generates a random key and formats it as a key file line. */
  static generateKeyLine(name: string): string {
    if (!/^[A-Za-z0-9-]{1,32}$/.test(name)) {
      throw preconditionError(`invalid key name ${JSON.stringify(name)}: use 1 to 32 letters, digits or hyphens`);
    }
    if (name === SPRING_PASSWORD || name === SPRING_SALT) {
      throw preconditionError(`the name ${name} is reserved for Spring's {cipher} values; choose a different name`);
    }
    return `${name} ${randomBytes(KEY_BYTES).toString('base64url')}\n`;
  }

  get names(): string[] {
    return [...this.#keys.keys()];
  }

  /** Returns the keys for another purpose (HKDF, RFC 5869), by name and in the same order. */
  derive(purpose: string): Map<string, Uint8Array> {
    const expand = (key: Uint8Array): Uint8Array => new Uint8Array(hkdfSync('sha256', key, '', purpose, KEY_BYTES));
    return new Map([...this.#keys].map(([name, key]) => [name, expand(key)]));
  }

  encrypt(text: string): string {
    const [first] = this.#keys;
    if (first === undefined) {
      throw preconditionError(
        `${this.#file} has no encryption key; add one with "rosterctl config encrypt --new-key NAME"`,
      );
    }
    const [name, key] = first;
    return `sealed(${name}.${encryptData(key, text, name)})`;
  }

  /**
   * Decrypts every encrypted value in `text` and passes each plaintext to `onDecrypted`. Throws if any value cannot be
   * decrypted.
   */
  decrypt(text: string, onDecrypted?: (secret: string) => void): string {
    rejectDamaged(text);
    return text.replace(ENCRYPTED_PATTERN, (whole, name: string, data: string, hex: string | undefined) => {
      // Without the Spring password, leave the value for the application to decrypt.
      if (hex !== undefined && this.#spring === undefined && this.#keys.size > 0) return whole;
      const secret = hex === undefined ? this.#decrypt(name, data) : this.#decryptSpring(hex);
      onDecrypted?.(secret);
      return secret;
    });
  }

  /**
   * Re-encrypts every `sealed(...)` value in `text` with the first key. Spring values are left unchanged, because
   * Spring cannot read any other format.
   */
  reencrypt(text: string): string {
    rejectDamaged(text);
    return text.replace(SEALED_PATTERN, (_, name: string, data: string) => this.encrypt(this.#decrypt(name, data)));
  }

  #decryptSpring(hex: string): string {
    if (hex.length % 32 !== 0 || !/^[0-9a-f]+$/i.test(hex)) {
      throw preconditionError(
        'cannot decrypt the {cipher} value: it is truncated or requires a keystore or RSA (not supported)',
      );
    }
    const secret = this.#spring?.decrypt(hex);
    if (secret === undefined) {
      throw preconditionError(
        `cannot decrypt the {cipher} value: the password or salt in ${this.#file} does not match`,
      );
    }
    return secret;
  }

  #decrypt(name: string, encoded: string): string {
    const key = this.#keys.get(name);
    if (key === undefined) throw preconditionError(`encrypted with key ${name}, which is not in ${this.#file}`);
    const text = decryptData(key, encoded, name);
    if (text !== undefined) return text;
    throw preconditionError(
      `cannot decrypt with key ${name} in ${this.#file}: the key is wrong or the value was modified`,
    );
  }
}

function rejectDamaged(text: string): void {
  if (containsDamagedCiphertext(text)) throw preconditionError(`${DAMAGED_REASON}; encrypt the secret again`);
}

const preconditionError = (text: string): Error => otherError(GrpcStatus.FAILED_PRECONDITION, text);
