/**
 * Parses the query string and form body as Go's net/http does: merged, with body values taking precedence, and as bytes
 * rather than characters. Does not interpret the parameters.
 */
import type { ByteString } from '../../../core/util/bytes.ts';

/** A syntax error, with the same message as in Go. */
export class FormError {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The first value for each parameter name. */
export type Form = ReadonlyMap<string, ByteString>;

/** `query` and `body` are as received, with one character per byte. `body` is undefined if there is none. */
export function parseForm(query: string, body: string | undefined): Form | FormError {
  const form = new Map<string, ByteString>();
  const error = (body === undefined ? undefined : parseFormInto(form, body)) ?? parseFormInto(form, query);
  return error ?? form;
}

function parseFormInto(form: Map<string, ByteString>, text: string): FormError | undefined {
  if (text === '') return undefined;
  for (const pair of text.split('&')) {
    if (pair === '') continue;
    if (pair.includes(';')) return new FormError('invalid semicolon separator in query');
    const at = pair.indexOf('=');
    const name = unescapeQuery(at < 0 ? pair : pair.slice(0, at));
    if (name instanceof FormError) return name;
    const value = at < 0 ? '' : unescapeQuery(pair.slice(at + 1));
    if (value instanceof FormError) return value;
    if (!form.has(name)) form.set(name, value);
  }
  return undefined;
}

function unescapeQuery(text: string): ByteString | FormError {
  const spaced = text.includes('+') ? text.replaceAll('+', ' ') : text;
  return unescapePath(spaced);
}

/** Decodes each `%xx` escape to its byte. */
export function unescapePath(text: string): ByteString | FormError {
  if (!text.includes('%')) return text;
  const invalid = /%(?![0-9A-Fa-f]{2})/.exec(text);
  if (invalid !== null) {
    return new FormError(`invalid URL escape ${JSON.stringify(text.slice(invalid.index, invalid.index + 3))}`);
  }
  return text.replace(/%([0-9A-Fa-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}
