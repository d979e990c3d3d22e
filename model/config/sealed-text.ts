/** How a secret stands in a value. client/secrets makes and opens these texts. */

/** Captures the name of the key, and the data. */
export const SEALED = /sealed\(([A-Za-z0-9-]{1,32})\.([A-Za-z0-9_-]+)\)/g;
/** Also finds Spring's texts, with all that may belong to them: those of RSA are base64, and `{key:NAME}` may come first. */
export const ENCRYPTED = new RegExp(`${SEALED.source}|\\{cipher\\}([A-Za-z0-9{][A-Za-z0-9]*)`, 'g');

/** Whether a value has a sealed text in it, or one of Spring's. */
export const isSealed = (text: string): boolean => text.search(ENCRYPTED) >= 0;
