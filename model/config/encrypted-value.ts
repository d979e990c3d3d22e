/** The syntax of encrypted secrets inside a value. client/secrets encrypts and decrypts them. */

/** Captures the key name and the data. */
export const SEALED_PATTERN = /sealed\(([A-Za-z0-9-]{1,32})\.([A-Za-z0-9_-]+)\)/g;
/**
 * Also matches Spring ciphertexts, including anything that may be part of one: RSA ciphertexts are base64, and
 * `{key:NAME}` may come first.
 */
export const ENCRYPTED_PATTERN = new RegExp(`${SEALED_PATTERN.source}|\\{cipher\\}([A-Za-z0-9{][A-Za-z0-9]*)`, 'g');

/** Whether a value contains a `sealed(...)` secret or a Spring ciphertext. */
export const containsCiphertext = (text: string): boolean => text.search(ENCRYPTED_PATTERN) >= 0;
