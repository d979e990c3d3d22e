/**
 * Resolves `${name}` and `${name:default}` in values, as Spring does: names can contain nested placeholders, `\${`
 * escapes a literal `${`, and unresolvable placeholders are left unchanged.
 */
import { badRequest } from '../kv/errors.ts';
import type { Properties } from './properties.ts';
import type { Work } from './work-queue.ts';

/** Maximum total length of resolved values. A few short values can otherwise expand to gigabytes. */
const LENGTH_MAX = 8 * 2 ** 20;
const DEPTH_MAX = 100;
/**
 * Limits on the work per document. A single value can use the entire allowance, and resolving a value cannot be
 * interrupted.
 */
export const PLACEHOLDERS_MAX = 200_000;
const SCANNED_CHARS_MAX = 16 * 2 ** 20;

export function* resolvePlaceholders(properties: Properties): Work<Properties> {
  const resolver = new PlaceholderResolver(properties);
  const resolved = new Map<string, string>();
  for (const [name, value] of properties) {
    resolved.set(name, resolver.resolve(value, 0));
    yield;
  }
  return resolved;
}

class PlaceholderResolver {
  readonly #properties: Properties;
  /** Resolved values by name. An entry is undefined while its name is being resolved, which breaks cycles. */
  readonly #resolvedValues = new Map<string, string | undefined>();
  #resolvedLength = 0;
  #placeholderCount = 0;
  #scannedChars = 0;

  constructor(properties: Properties) {
    this.#properties = properties;
  }

  resolve(text: string, depth: number): string {
    let result = '';
    let at = 0;
    while (at < text.length) {
      const start = text.indexOf('${', at);
      if (start < 0 || depth === DEPTH_MAX) break;
      if (++this.#placeholderCount > PLACEHOLDERS_MAX)
        throw limitExceededError(`the configuration contains more than ${PLACEHOLDERS_MAX} placeholders`);
      if (text[start - 1] === '\\') {
        result += `${text.slice(at, start - 1)}\${`;
        at = start + 2;
        continue;
      }
      const end = findClosingBrace(text, start + 2);
      // Nested placeholders are scanned once per level.
      this.#scannedChars += (end < 0 ? text.length : end) - start;
      if (this.#scannedChars > SCANNED_CHARS_MAX)
        throw limitExceededError('the placeholders are too long or too deeply nested');
      if (end < 0) break;
      result +=
        text.slice(at, start) +
        (this.#resolvePlaceholder(text.slice(start + 2, end), depth) ?? text.slice(start, end + 1));
      at = end + 1;
      this.#checkLength(result.length);
    }
    result += text.slice(at);
    this.#resolvedLength += result.length;
    this.#checkLength(0);
    return result;
  }

  #resolvePlaceholder(placeholder: string, depth: number): string | undefined {
    const inner = this.resolve(placeholder, depth + 1);
    const whole = this.#resolveName(inner, depth);
    const colon = inner.indexOf(':');
    if (whole !== undefined || colon < 0) return whole;
    return this.#resolveName(inner.slice(0, colon), depth) ?? inner.slice(colon + 1);
  }

  #resolveName(name: string, depth: number): string | undefined {
    if (this.#resolvedValues.has(name)) return this.#resolvedValues.get(name);
    const value = this.#properties.get(name) ?? this.#properties.get(name.replace(/\.(\d+)(?=$|[.[])/g, '[$1]'));
    if (value === undefined) return undefined;
    this.#resolvedValues.set(name, undefined);
    const result = this.resolve(value, depth + 1);
    this.#resolvedValues.set(name, result);
    return result;
  }

  #checkLength(extraLength: number): void {
    if (this.#resolvedLength + extraLength <= LENGTH_MAX) return;
    throw limitExceededError('the configuration values are too long after resolving placeholders');
  }
}

const limitExceededError = (text: string) => badRequest('TooLarge', text, 'Add ?resolvePlaceholders=false.');

/** Returns the index of a placeholder's closing brace, skipping nested braces, or -1 if it is unclosed. */
function findClosingBrace(text: string, from: number): number {
  let open = 1;
  for (let at = from; at < text.length; at++) {
    const character = text[at];
    if (character === '{') open++;
    else if (character === '}' && --open === 0) return at;
  }
  return -1;
}
