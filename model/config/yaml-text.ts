/** Formats strings so that both YAML 1.1 and 1.2 parsers read them back unchanged. */

/** Valid in JSON strings, but line breaks or non-printable characters in YAML. */
const UNPRINTABLE = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g;
const WORD = /^[A-Za-z_][\w-]*$/;
/** Words that some parsers read as a boolean, null or number. */
const RESERVED_WORD = /^(?:y|n|yes|no|on|off|true|false|null|e-?\d+|_[\d_]*(?:e-?\d+)?)$/i;

/** Returns the content of a double-quoted scalar, without the quotes. */
export function escapeYaml(text: string): string {
  return JSON.stringify(text)
    .slice(1, -1)
    .replace(UNPRINTABLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

export function quoteYamlKeyIfNeeded(name: string): string {
  return WORD.test(name) && !RESERVED_WORD.test(name) ? name : `"${escapeYaml(name)}"`;
}
