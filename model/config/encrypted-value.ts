/** The syntax of encrypted secrets inside a value. client/secrets encrypts and decrypts them. */

/** Captures the key name and the data. */
export const SEALED_PATTERN = /sealed\(([A-Za-z0-9-]{1,32})\.([A-Za-z0-9_-]+)\)/g;
/**
 * Also matches Spring ciphertexts, including anything that may be part of one: RSA ciphertexts are base64, and
 * `{key:NAME}` may come first.
 */
export const ENCRYPTED_PATTERN = new RegExp(`${SEALED_PATTERN.source}|\\{cipher\\}([A-Za-z0-9{][A-Za-z0-9]*)`, 'g');

/**
 * The start of a `sealed(...)` secret whose data is not intact. To differ from ordinary text, the data must reach the
 * end of the value, or have 20 characters in a row before or after its first gap. Intact data has at least 39.
 */
const DAMAGED_PATTERN = /sealed\([A-Za-z0-9-]{1,32}\.(?![\w-]+\))[\w-]*\s*(?:$|[\w-]{20})/;

export const DAMAGED_REASON = 'the encrypted value is truncated or contains a line break or another stray character';

export const containsDamagedCiphertext = (text: string): boolean => DAMAGED_PATTERN.test(text);

/** Whether a value contains a `sealed(...)` secret, even a damaged one, or a Spring ciphertext. */
export const containsCiphertext = (text: string): boolean =>
  text.search(ENCRYPTED_PATTERN) >= 0 || containsDamagedCiphertext(text);

const ENCRYPTED_LINE_PATTERN = new RegExp(`^(?:${ENCRYPTED_PATTERN.source})\\r?\\n$`);

/**
 * For the contents of a file or of standard input. `config encrypt` and editors end the line, and readers would append
 * that newline to the secret.
 */
export function trimEncryptedLine(content: Uint8Array): Uint8Array {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(content);
  return ENCRYPTED_LINE_PATTERN.test(text) ? content.subarray(0, text.trimEnd().length) : content;
}
