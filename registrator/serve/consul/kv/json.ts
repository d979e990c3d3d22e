/** Parses and serializes JSON containing 64-bit integers, which the built-in functions would round. */
import type { Context } from 'hono';
import type { ConsulKvEntry } from './entry.ts';

export const JSON_HEADERS = { 'content-type': 'application/json' };

/** An integer too large to represent exactly as a JavaScript number. */
export class LargeInteger {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }
}

/** Matches a string, or an integer long enough to lose precision. */
const TOKEN_PATTERN = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\d.eE+-])\d{16,}(?![\d.eE])/g;
/** Cannot match inside a string, where quotes are escaped. */
const FLAGS_PATTERN = /"Flags":( ?)"(\d+)"/g;

/** Like JSON.parse, but returns large integers as {@link LargeInteger}. */
export function parseLosslessJson(text: string): unknown {
  const rounded: unknown = JSON.parse(text);
  if (!/\d{16}/.test(text)) return rounded;
  const mark = `whole ${crypto.randomUUID()} `;
  const marked = text.replace(TOKEN_PATTERN, (token) => (token.startsWith('"') ? token : `"${mark}${token}"`));
  return JSON.parse(marked, (_name, value: unknown) =>
    typeof value === 'string' && value.startsWith(mark) ? new LargeInteger(value.slice(mark.length)) : value,
  );
}

/** Converts an entry to Consul's format. {@link stringifyKv} serializes its flags as a number. */
export function toEntryView(
  name: string,
  { value, state, created, modified }: ConsulKvEntry,
  revision: number,
): object {
  return {
    LockIndex: state.lockIndex,
    Key: name,
    Flags: state.flags,
    Value: value.length === 0 ? null : Buffer.from(value).toString('base64'),
    ...(state.held && { Session: state.held.session }),
    CreateIndex: created ?? revision,
    ModifyIndex: modified ?? revision,
  };
}

export function stringifyKv(value: unknown, isPretty: boolean): string {
  return `${JSON.stringify(value, null, isPretty ? 4 : 0).replace(FLAGS_PATTERN, '"Flags":$1$2')}\n`;
}

export function sendKvJson(context: Context, value: unknown, status: 200 | 409 = 200): Response {
  return context.body(stringifyKv(value, context.req.query('pretty') !== undefined), status, JSON_HEADERS);
}
